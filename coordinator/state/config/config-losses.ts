import type { ReplicatedConfig } from "../../../common/config/model.js";
import { nodeKey } from "../../../common/model/node.js";
import { counted } from "../../../common/text/plural.js";
import type { NodeRecord, StateView } from "../model.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive } from "../state.js";

type State = Pick<StateView, "config" | "nodes">;

/** What a configuration does to the nodes of a cluster that it keeps. */
type NodeChange = {
  readonly name: string;
  readonly nodes: readonly NodeRecord[];
  readonly removed: readonly NodeRecord[];
  readonly added: number;
};

/**
 * The removals that are refused without a confirmation: a cluster, more than half of its nodes, or a live primary whose
 * replicas stay. Scripts rely on everything else being applied, so a new rule belongs in `configRisksOf`.
 */
export function configLossesOf(state: State, next: ReplicatedConfig): readonly string[] {
  return Object.keys(state.config.value.clusters).flatMap((name) => {
    const change = nodeChangeOf(state, next, name);
    if (change !== null) return largeRemovalOf(change) ?? [];
    const nodes = clusterNodes(state, name);
    return `cluster "${name}"${nodes.length === 0 ? "" : ` with ${counted(nodes.length, "node")}`}${usageNote(nodes)}${renameNote(state, next, nodes)}`;
  });
}

/**
 * The removals that are applied with a warning: the last nodes in rotation, and large removals that include evictions.
 * @param evicted The declared nodes whose agents the configuration does not allow.
 */
export function configRisksOf(
  state: State,
  next: ReplicatedConfig,
  evicted: readonly NodeRecord[],
): string[] {
  return Object.keys(state.config.value.clusters).flatMap((name) => {
    const listed = nodeChangeOf(state, next, name);
    if (listed === null || largeRemovalOf(listed) !== null) return [];
    const change = {
      ...listed,
      removed: [...listed.removed, ...evicted.filter(({ cluster }) => cluster === name)],
    };
    return largeRemovalOf(change) ?? lastInRotationOf(change) ?? [];
  });
}

/** Null if the cluster itself is removed. */
function nodeChangeOf(state: State, next: ReplicatedConfig, name: string): NodeChange | null {
  const wanted = clusterConfig({ config: { ...state.config, value: next } }, name);
  if (wanted === undefined) return null;
  const nodes = clusterNodes(state, name);
  const configured = new Set(wanted.nodes.map(({ addr }) => addr));
  const former = new Set(clusterConfig(state, name)?.nodes.map(({ addr }) => addr));
  const removed = nodes.filter(
    ({ addr, source }) => source === "file" && former.has(addr) && !configured.has(addr),
  );
  const added = wanted.nodes.filter(
    ({ addr }) => !former.has(addr) && !state.nodes.has(nodeKey({ cluster: name, addr })),
  ).length;
  return { name, nodes, removed, added };
}

function largeRemovalOf({ name, nodes, removed, added }: NodeChange): string | null {
  if ((nodes.length - removed.length + added) * 2 < nodes.length)
    return `${removed.length} of ${counted(nodes.length, "node")} of cluster "${name}"${usageNote(removed)}`;
  const primary = removedLivePrimary(nodes, new Set(removed.map(({ addr }) => addr)));
  return primary === undefined ? null : `the primary ${primary.addr} of cluster "${name}"`;
}

function lastInRotationOf({ name, nodes, removed, added }: NodeChange): string | null {
  const lost = removed.filter(isActive).length;
  if (added > 0 || lost === 0 || lost < nodes.filter(isActive).length) return null;
  return `the last ${lost === 1 ? "node" : `${lost} nodes`} in rotation of cluster "${name}"`;
}

/** ` (3 in rotation, primary 10.0.0.1:6379)`. Empty if none of the nodes is in use. */
function usageNote(nodes: readonly NodeRecord[]): string {
  const inRotation = nodes.filter(isActive).length;
  const facts = [
    ...(inRotation === 0 ? [] : [`${inRotation} in rotation`]),
    ...nodes.filter(isLivePrimary).map(({ addr }) => `primary ${addr}`),
  ];
  return facts.length === 0 ? "" : ` (${facts.join(", ")})`;
}

/** Names the new cluster that takes over the primary of a removed one. */
function renameNote(state: State, next: ReplicatedConfig, nodes: readonly NodeRecord[]): string {
  const primary = nodes.find(isLivePrimary)?.addr;
  const successor = Object.values(next.clusters).find(
    ({ name, failover, nodes: listed }) =>
      failover === "auto" &&
      clusterConfig(state, name) === undefined &&
      listed.some(({ addr }) => addr === primary),
  );
  return successor === undefined ? "" : `, whose primary continues in the new cluster "${successor.name}"`;
}

/** The live primary that a configuration removes while its replicas stay. No failover would replace it. */
function removedLivePrimary(
  nodes: readonly NodeRecord[],
  removed: ReadonlySet<string>,
): NodeRecord | undefined {
  const primaries = nodes.filter(isLivePrimary);
  const hasReplicas = nodes.some(({ role, addr }) => role === "replica" && !removed.has(addr));
  return hasReplicas && primaries.every(({ addr }) => removed.has(addr)) ? primaries[0] : undefined;
}

function isLivePrimary(node: NodeRecord): boolean {
  return node.role === "primary" && heldStateOf(node) !== "down";
}
