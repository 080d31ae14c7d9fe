/** How the committed state of a node or cluster counts for availability. See docs/how-to/monitoring.md#how-availability-is-measured. */
import { hasRoleCheck } from "../../../common/config/cluster-types.js";
import { failoverInProgress } from "../failover/failover-records.js";
import { currentPrimary, openFenceOf, primaryRecord } from "../failover/primary.js";
import type { NodeRecord, StateView } from "../model.js";
import { isRestartSwitchingOver } from "../restarts/switchover.js";
import { clusterConfig, clusterNodes, isActive } from "../state.js";

export type AvailabilityStatus = "healthy" | "degraded" | "down" | "maintenance" | "noData";

type ClusterState = Pick<StateView, "config" | "nodes" | "failovers" | "restarts">;

export function isAvailable(status: AvailabilityStatus | "paused" | "fenced"): boolean {
  return status === "healthy" || status === "degraded";
}

/** Every override is planned work, except `spare`: a spare must be ready at any time. */
export function nodeAvailability(node: NodeRecord): AvailabilityStatus {
  const { state, overlay, requestFailures } = node;
  if (overlay !== null && overlay.kind !== "spare") return "maintenance";
  if (state === "unknown") return "noData";
  return requestFailures?.phase === "ejected" && !isActive(node) ? "down" : state;
}

export function clusterAvailability(state: ClusterState, cluster: string): AvailabilityStatus {
  const nodes = clusterNodes(state, cluster);
  if (nodes.length === 0) return "noData";
  if (hasRoleCheck(clusterConfig(state, cluster)) || nodes.some(({ role }) => role !== null))
    return writeAvailability(state, cluster, nodes);
  // Panic mode and the removal budget can keep down nodes in rotation, but those serve nothing.
  const canServe = nodes.some((node) => isActive(node) && isAvailable(nodeAvailability(node)));
  return canServe ? servingStatus(nodes) : notServingStatus(nodes);
}

/** A cluster with roles is available while it accepts writes. */
function writeAvailability(
  state: ClusterState,
  cluster: string,
  nodes: readonly NodeRecord[],
): AvailabilityStatus {
  const primary = currentPrimary(state, cluster);
  if (primary?.isServing !== true && isRestartSwitchingOver(state, cluster)) return "maintenance";
  if (primary === null) return notServingStatus(nodes);
  if (!primary.isServing) {
    const isReplicated =
      nodes.some(({ role }) => role === "replica") || primaryRecord(state, cluster) !== undefined;
    return notServingStatus(isReplicated ? [primary.node] : nodes);
  }
  if (openFenceOf(state, cluster)?.addr === primary.node.addr) return "down";
  // During a failover the old primary is fenced, even if it passes its checks again.
  const change = failoverInProgress(state, cluster);
  if (change?.from === null && change.replaced === primary.node.addr && change.to !== change.replaced)
    return "down";
  return primary.node.state === "unknown" ? "noData" : servingStatus(nodes);
}

function servingStatus(nodes: readonly NodeRecord[]): AvailabilityStatus {
  return nodes.some(isFailing) ? "degraded" : "healthy";
}

/** The status of a cluster in which none of the `candidates` is known to serve. */
function notServingStatus(candidates: readonly NodeRecord[]): AvailabilityStatus {
  const expected = candidates.filter(({ overlay }) => overlay === null);
  if (expected.length === 0) return "maintenance";
  const unknown = expected.filter(({ state }) => state === "unknown");
  // An unknown node in rotation may be serving. One that gets no traffic must not hide the failure of the others.
  const isUncertain = unknown.some(isActive) || (unknown.length > 0 && !expected.some(isFailing));
  return isUncertain ? "noData" : "down";
}

function isFailing(node: NodeRecord): boolean {
  const status = nodeAvailability(node);
  return status === "degraded" || status === "down";
}
