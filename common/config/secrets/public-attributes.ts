import type { NodeAttributes } from "../../model/node.js";
import { isSecretTag } from "../../model/tags.js";
import { isHiddenValue } from "./redact.js";

/** Besides the names that are secret everywhere. A `cookie` value lets a client choose its server. */
const SECRET_NAME = /(^|[_.-])(cookie|auth|key|pass|pw|pwd|dsn)($|[_.-])/i;

export function isSecretAttribute(name: string, value: NodeAttributes[string]): boolean {
  const words = name.replaceAll(/(?<=[a-z\d])(?=[A-Z])/g, "_");
  // The label `clusterduck.NAME=VALUE` must not publish what the tag `NAME=VALUE` may not.
  return SECRET_NAME.test(words) || isHiddenValue([name], value) || isSecretTag(`.${name}=${value}`);
}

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
    .sort(([left], [right]) => (left < right ? -1 : 1));
  const texts = Object.fromEntries(entries);
  cache.set(attributes, texts);
  return texts;
}
