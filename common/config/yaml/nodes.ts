import { isAlias, isCollection, isMap, isPair, isScalar, isSeq } from "yaml";
import type { Document, Node, Pair, YAMLMap } from "yaml";
import { isExtensionKey } from "./preprocess.js";
import { forEachNode } from "./document.js";

/* Helpers for inspecting the nodes of a parsed YAML document. */

/** Rejected everywhere: assigning it sets an object's prototype, and protobuf maps and structs lose it too. */
export const FORBIDDEN_KEY = "__proto__";

/** The pair that sets a key, in the mapping itself or in a merged one. Aliases must not form a cycle. */
export function findPair(map: YAMLMap, key: string, document: Document): Pair | undefined {
  const own = map.items.find((pair) => keyName(pair) === key);
  if (own !== undefined) return own;
  const resolved = (node: unknown): unknown => (isAlias(node) ? node.resolve(document) : node);
  for (const merge of map.items.filter(isMerge)) {
    const value = resolved(merge.value);
    for (const source of (isSeq(value) ? value.items : [value]).map(resolved)) {
      const found = isMap(source) ? findPair(source, key, document) : undefined;
      if (found !== undefined) return found;
    }
  }
  return undefined;
}

/** A key's source text, so `1.10`, `0x10` and `null` stay text. Null if the key is empty or not a scalar. */
export function keyName(pair: unknown): string | null {
  if (!isPair(pair) || !isScalar(pair.key)) return null;
  const { value, source = "" } = pair.key;
  if (typeof value === "string") return value;
  return source === "" || (typeof value === "object" && value !== null) ? null : source;
}

export function isMerge(pair: Pair): boolean {
  return isScalar(pair.key) && pair.key.source === "<<" && pair.key.type === "PLAIN";
}

/** Offsets of the start and the end in the text. */
export type TextRange = readonly [number, number];

export function rangeOf(node: unknown): TextRange {
  const { range } = (node ?? {}) as Pick<Node, "range">;
  return range ? [range[0], range[1]] : [0, 1];
}

/** The top-level `x-` keys whose value has or contains an anchor. */
export function anchorKeysOf({ contents }: Document): ReadonlySet<string> {
  const keys = new Set<string>();
  for (const pair of isMap(contents) ? contents.items : []) {
    const key = keyName(pair) ?? "";
    if (!isExtensionKey(key)) continue;
    forEachNode(pair.value, pair, (node) => {
      if ((isScalar(node) || isCollection(node)) && node.anchor !== undefined) keys.add(key);
    });
  }
  return keys;
}
