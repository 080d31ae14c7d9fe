import type { NodeAttributes } from "../../model/node.js";
import { compareText } from "../../text/compare-text.js";
import { isSecretAttribute } from "./patterns.js";
import { memoizeByObject } from "../../memoize.js";

type Texts = Readonly<Record<string, string>>;

/**
 * The attributes that service discovery publishes, as text and sorted by name. It leaves out those whose name or value
 * looks like a secret, and `tags` (see `ownTags`).
 */
export const publicAttributes = memoizeByObject((attributes: NodeAttributes): Texts => {
  const entries = Object.entries(attributes)
    .filter(([name, value]) => name !== "tags" && !isSecretAttribute(name, value))
    .map(([name, value]) => [name, String(value)] as const)
    .sort(([left], [right]) => compareText(left, right));
  return Object.fromEntries(entries);
});
