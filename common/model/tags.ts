import type { NodeRole } from "./node.js";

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
