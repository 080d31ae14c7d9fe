/** A new node needs a few checks before it gets traffic, so the nodes that it replaces stay until then. */
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { NodeRecord, StateView } from "../model.js";
import { clusterConfig, clusterNodes, heldStateOf, isActive } from "../state.js";
import { acceptsTraffic } from "./traffic.js";
import { allowedRemovals } from "./ranking.js";

/** How long a new server may take to start, besides the time for its checks. */
const START_MS = 60_000;

/** Removes a node that its source has stopped listing. `removeReplacedNodes` decides on one that has traffic. */
export function retireNode(context: ApplyContext, node: NodeRecord): void {
  const cluster = clusterConfig(context.state, node.cluster);
  // Writes to a removed primary would be lost, and another program may get a removed container's address.
  const mayStay = isActive(node) && node.role === null && !("container" in node.attributes);
  if (cluster === undefined || !mayStay || !allows(context.state, "rankedRotation")) context.removeNode(node);
  else context.replaceNode({ ...node, leavesAtMs: node.leavesAtMs ?? context.atMs + waitMs(cluster) });
}

/** Runs after every change to a cluster, so a retired node that is not needed goes with the entry that retired it. */
export function removeReplacedNodes(context: ApplyContext, name: string): void {
  const { state, atMs } = context;
  const cluster = clusterConfig(state, name);
  const retired = clusterNodes(state, name).filter(({ leavesAtMs }) => leavesAtMs !== undefined);
  if (cluster === undefined || retired.length === 0) return;
  // Without checks, proxies use a new node immediately.
  const areNeeded = cluster.checks.length > 0 && awaitsNewNodes(state, cluster, atMs);
  for (const node of retired) if (!areNeeded || (node.leavesAtMs ?? 0) <= atMs) context.removeNode(node);
}

/** Whether the remaining nodes are too few, and recently added ones may soon serve. */
function awaitsNewNodes(state: StateView, cluster: ClusterConfig, atMs: number): boolean {
  const remaining = clusterNodes(state, cluster.name).filter(
    (node) => node.leavesAtMs === undefined && node.overlay === null && acceptsTraffic(state, node),
  );
  const healthy = remaining.filter((node) => heldStateOf(node) === "healthy").length;
  const added = remaining.filter(
    ({ rotation }) => rotation.rule === "new" && atMs - rotation.sinceMs < waitMs(cluster),
  );
  if (healthy === 0) return added.length > 0;
  return (
    added.filter((node) => heldStateOf(node) !== "healthy").length >
    allowedRemovals(remaining.length, cluster.policy.removalBudget)
  );
}

function waitMs({ checks }: ClusterConfig): number {
  return START_MS + Math.max(0, ...checks.map(({ everyMs, rise }) => everyMs * rise));
}
