/** Works out which Redis node replicates from which. Pure. */
import type { FailoverJson, NodeJson } from "../../live/model.js";

type Server = Pick<NodeJson, "addr" | "state" | "role" | "facts" | "cutIndex">;
type Change = Pick<FailoverJson, "id" | "kind" | "from" | "to" | "outcome">;

/**
 * A "second primary" is running and reports the primary role, although another node is the cluster's primary. A node
 * that has "not joined" does so too, but has never replicated from the cluster and gets no traffic.
 */
export type TopologyPosition =
  | "primary"
  | "second primary"
  | "former primary"
  | "replica"
  | "fenced"
  | "detached"
  | "not joined"
  | "role unknown";

export type Branch<Node> = {
  readonly node: Node;
  readonly position: TopologyPosition;
  /** Whether the node receives data from its parent. */
  readonly isLinked: boolean;
  readonly children: readonly Branch<Node>[];
};

export type ReplicationTree<Node> = {
  /** Null if the cluster has no primary. */
  readonly primary: Branch<Node> | null;
  readonly secondPrimaries: readonly Branch<Node>[];
  /** The remaining nodes of a cluster without a primary. */
  readonly orphans: readonly Branch<Node>[];
};

/**
 * A node without a running source in the cluster is placed below the primary, without a link.
 * @param primaryAddr The coordinators' choice. It overrules the roles of the nodes, which follow a check later.
 * @param changes The cluster's failovers, newest first.
 */
export function topologyOf<Node extends Server>(
  nodes: readonly Node[],
  primaryAddr: string,
  changes: readonly Change[],
): ReplicationTree<Node> {
  const primary = nodes.find(({ addr }) => addr === primaryAddr);
  const lastChange = changes.find(({ outcome, to }) => outcome === "done" && to === primaryAddr);
  const positions = new Map(nodes.map((node) => [node, positionOf(node, primary, lastChange)]));
  const isRoot = (node: Node): boolean => node === primary || positions.get(node) === "second primary";
  const sourceOf = (node: Node): Node | undefined =>
    positions.get(node) === "replica" && node.state !== "down" ? findSource(node, nodes, primary) : undefined;
  // Replicas that replicate from each other in a circle have no path to a primary.
  const parentOf = (node: Node): Node | undefined => {
    let ancestor = sourceOf(node);
    for (let depth = 0; ancestor !== undefined && depth < nodes.length; depth++)
      ancestor = sourceOf(ancestor);
    return (ancestor === undefined ? sourceOf(node) : undefined) ?? primary;
  };
  const parents = new Map(nodes.filter((node) => !isRoot(node)).map((node) => [node, parentOf(node)]));
  const branchesBelow = (parent: Node | undefined): readonly Branch<Node>[] =>
    [...parents]
      .filter(([, each]) => each === parent)
      .map(([node]) => branchOf(node))
      .sort((left, right) => Number(right.isLinked) - Number(left.isLinked));
  const branchOf = (node: Node): Branch<Node> => {
    const source = sourceOf(node);
    const isLinked =
      source !== undefined && source === parents.get(node) && node.facts["link"] === "connected";
    return { node, position: positions.get(node) ?? "role unknown", isLinked, children: branchesBelow(node) };
  };
  return {
    primary: primary === undefined ? null : branchOf(primary),
    secondPrimaries: nodes.filter((node) => node !== primary && isRoot(node)).map(branchOf),
    orphans: branchesBelow(undefined),
  };
}

function positionOf(
  node: Server,
  primary: Server | undefined,
  lastChange: Change | undefined,
): TopologyPosition {
  const { addr, state, role, facts, cutIndex } = node;
  if (node === primary) return "primary";
  const wasReplaced = lastChange?.from === addr;
  if (state === "down" && (role === "primary" || (wasReplaced && lastChange.kind === "failover")))
    return isFenced(node) ? "fenced" : "former primary";
  if (isFenced(node)) return wasReplaced || role === "primary" ? "fenced" : "detached";
  if (role === "" && state !== "down" && facts["role"] === "primary") return "not joined";
  if (role !== "primary") return role === "replica" ? "replica" : "role unknown";
  if (facts["role"] === "replica") return "replica";
  // A switchover has demoted the old primary for certain. A failover's ID is its log index.
  const isDemoted = wasReplaced && lastChange.kind === "switchover" && cutIndex < Number(lastChange.id);
  return isDemoted ? "former primary" : "second primary";
}

/** Fencing and detaching both make a server a replica of port 0. */
export function isFenced({ facts }: Pick<Server, "facts">): boolean {
  return facts["primary"]?.endsWith(":0") === true;
}

function findSource<Node extends Server>(
  { facts }: Node,
  nodes: readonly Node[],
  primary: Node | undefined,
): Node | undefined {
  // A replica may know the primary under another name. They then share the replication ID.
  const hasSameId =
    facts["master_replid"] !== undefined && facts["master_replid"] === primary?.facts["master_replid"];
  const source = nodes.find(({ addr }) => addr === facts["primary"]) ?? (hasSameId ? primary : undefined);
  return source?.state === "down" ? undefined : source;
}
