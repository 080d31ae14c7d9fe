import { isAlias, isMap, isScalar, isSeq } from "yaml";
import { parseYaml } from "../yaml/document.js";
import { findPair, rangeOf } from "../yaml/nodes.js";
import { applyReplacements } from "./masks.js";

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
  const replacements = (isSeq(transports) ? transports.items : []).flatMap((item) => {
    const node = valueAt(resolved(item), "passphrase");
    if (!isScalar(node) || node.value === null) return [];
    if (typeof node.value === "string" && /^\$\{[^}]*\}$/.test(node.value)) return [];
    const [start, end] = rangeOf(node);
    return { start, end, text: "null" };
  });
  return applyReplacements(text, replacements);
}
