import { isAlias, isMap, isScalar, isSeq } from "yaml";
import { parseYaml } from "./yaml-document.js";
import { findPair } from "./yaml-nodes.js";

/**
 * Replaces the Raft passphrase with null before the text is replicated or shown by `duckctl config show`. A plain
 * `${VAR}` reference reveals nothing and is kept, as is the rest of the text.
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
      // A block scalar's range includes its final line break, which must be kept.
      const ending = rest.slice(start, end).endsWith("\n") ? "\n" : "";
      return `${rest.slice(0, start)}null${ending}${rest.slice(end)}`;
    }, text);
}
