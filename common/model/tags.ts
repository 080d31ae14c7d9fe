import { isSecretTag } from "../config/secrets/patterns.js";
import { memoizeByObject } from "../memoize.js";
import type { NodeAttributes, NodeRole } from "./node.js";

/** Only a node's role gives it these tags. Case is ignored, because DNS and Consul's clients ignore it. */
export function isRoleTag(tag: string): boolean {
  return /^(primary|replica)$/i.test(tag);
}

/** The tags that service discovery reports for a node: its cluster's, its own and its role, each once. */
export function effectiveTags(
  cluster: { readonly tags?: readonly string[] },
  node: { readonly tags: readonly string[]; readonly role: NodeRole | null },
): readonly string[] {
  const tags = [...new Set([...(cluster.tags ?? []), ...node.tags])].filter((tag) => !isRoleTag(tag));
  return node.role === null ? tags : [...tags, node.role];
}

/** Of one node or one cluster. Listed in docs/reference/limits.md. */
export const TAG_LIMITS = { count: 100, chars: 2_048, totalChars: 8_192 } as const;

type TaggedNode = { readonly tags?: readonly string[]; readonly attributes: NodeAttributes };

/**
 * A node's own tags: its list, and the comma-separated words of its attribute `tags`. That attribute is an ordinary
 * custom one for every source of nodes, so it cannot be refused for its content. With a secret it gives no tags at
 * all, because a secret can continue after a comma.
 */
export function ownTags({ tags = NO_TAGS, attributes }: TaggedNode): readonly string[] {
  return attributes["tags"] === undefined ? tags : [...new Set([...tags, ...attributeTagsOf(attributes)])];
}

const attributeTagsOf = memoizeByObject((attributes: NodeAttributes): readonly string[] => {
  const words = String(attributes["tags"])
    .split(",")
    .map((word) => word.trim())
    .filter((word) => word !== "" && !isRoleTag(word));
  return words.some(isSecretTag) ? NO_TAGS : words.slice(0, TAG_LIMITS.count);
});

const NO_TAGS: readonly string[] = [];

/** For an optional `tags` field. An empty list is left out, so that data without tags is stored as it always was. */
export function tagsField(tags: readonly string[] | undefined): { readonly tags?: readonly string[] } {
  return tags === undefined || tags.length === 0 ? {} : { tags };
}

export function isSameTags(left: readonly string[] = NO_TAGS, right: readonly string[] = NO_TAGS): boolean {
  return left === right || (left.length === right.length && left.every((tag, at) => tag === right[at]));
}
