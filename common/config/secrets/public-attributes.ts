import type { NodeAttributes } from "../../model/node.js";
import { compareText } from "../../text/compare-text.js";
import { isSecretAttribute } from "./patterns.js";

type Texts = Readonly<Record<string, string>>;

const cache = new WeakMap<NodeAttributes, Texts>();

/**
 * The attributes that service discovery publishes, as text and sorted by name. It leaves out those whose name or value
 * looks like a secret, and `tags` (see `ownTags`).
 */
export function publicAttributes(attributes: NodeAttributes): Texts {
  const cached = cache.get(attributes);
  if (cached !== undefined) return cached;
  const entries = Object.entries(attributes)
    .filter(([name, value]) => name !== "tags" && !isSecretAttribute(name, value))
    .map(([name, value]) => [name, String(value)] as const)
    .sort(([left], [right]) => compareText(left, right));
  const texts = Object.fromEntries(entries);
  cache.set(attributes, texts);
  return texts;
}
