import { isAlias, isMap, isScalar, isSeq } from "yaml";
import { parseYaml } from "./yaml-document.js";
import { findPair } from "./yaml-nodes.js";

/**
 * The text of a configuration without the passphrase that it may hold, for what all coordinators share and
 * `duckctl config show` prints. `${VAR}` stays, as it tells nothing. The rest of the text stays as it is.
 */
export function withoutPassphrase(text: string): string {
  if (!text.includes("passphrase")) return text;
  const document = parseYaml(text);
  const resolved = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);
  const valueAt = (map: unknown, key: string): unknown =>
    isMap(map) ? resolved(findPair(map, key, document)?.value) : undefined;
  const transports = valueAt(document.contents, "transports");
  const secrets = (isSeq(transports) ? transports.items : []).flatMap((item) => {
    const value = valueAt(resolved(item), "passphrase");
    return isScalar(value) && value.value !== null && value.range != null ? [value] : [];
  });
  return secrets
    .map(({ value, range }) => ({ value: String(value), start: range?.[0] ?? 0, end: range?.[1] ?? 0 }))
    .filter(({ value }) => !/^\$\{[^}]*\}$/.test(value))
    .sort((left, right) => right.start - left.start)
    .reduce((rest, { start, end }) => {
      // A block of lines ends with the line break before what follows.
      const ending = rest.slice(start, end).endsWith("\n") ? "\n" : "";
      return `${rest.slice(0, start)}null${ending}${rest.slice(end)}`;
    }, text);
}
