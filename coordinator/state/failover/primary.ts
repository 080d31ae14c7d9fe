/** The one rule for which node is the primary of a cluster. Routing, discovery and failover all use it. */
import { hasRoleCheck } from "../../../common/config/cluster-types.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { FailoverEnd, FailoverRecord, FenceRecord } from "./model.js";
import type { NodeRecord, StateView } from "../model.js";
import { clusterConfig, clusterNodes, heldStateOf, primaryClaimants } from "../state.js";
import { failoverPolicyOf } from "./policy.js";
import { clusterFailovers } from "./failover-records.js";
import { allows } from "../features.js";

/** The newest completed change of a cluster's primary. Its `to` is the committed primary. */
export type PrimaryRecord = FailoverRecord & { readonly end: FailoverEnd };

export function primaryRecord(
  state: Pick<StateView, "failovers">,
  cluster: string,
): PrimaryRecord | undefined {
  const record = lastChange(state, cluster);
  return record?.isExpired === true ? undefined : record;
}

/** Like `primaryRecord`, but the record may have expired. */
export function lastChange(state: Pick<StateView, "failovers">, cluster: string): PrimaryRecord | undefined {
  let newest: FailoverRecord | undefined;
  for (const record of clusterFailovers(state, cluster)) if (record.end?.isDone === true) newest = record;
  return newest as PrimaryRecord | undefined;
}

export type Primary = {
  readonly node: NodeRecord;
  /** False if the node gets no traffic because it is down, fenced or has an override. */
  readonly isServing: boolean;
};

/**
 * With `failover: auto` the primary is the committed one, whatever other nodes claim. Otherwise operators or other
 * tools may change roles, so a node that reports the primary role takes the place of a committed one that does not.
 * Null if no node is known to be or to have been the primary.
 */
export function currentPrimary(
  state: Pick<StateView, "config" | "nodes" | "failovers">,
  cluster: string,
): Primary | null {
  if (hasRoleCheck(clusterConfig(state, cluster))) return checkedPrimary(state, cluster);
  const record = primaryRecord(state, cluster);
  const committed = record === undefined ? undefined : state.nodes.get(nodeKey({ cluster, addr: record.to }));
  if (committed !== undefined) {
    // Health checks that predate the promotion describe a replica, perhaps a fenced one. Clients do not wait for newer ones.
    const isRunning = record?.end.run !== undefined || heldStateOf(committed) !== "down";
    const isJustPromoted = isRunning && committed.cutIndex < (record?.end.index ?? 0);
    const routed = asRouted(state, committed);
    const isServing = isJustPromoted ? routed.overlay === null : servesAsPrimary(routed);
    if (isServing || clusterConfig(state, cluster)?.failover === "auto")
      return { node: committed, isServing };
  }
  const claimants = clusterNodes(state, cluster)
    .filter(({ role }) => role === "primary")
    .sort((left, right) => left.cutIndex - right.cutIndex);
  // Even an expired record tells a primary from the one that it replaced.
  const lastAddr = lastChange(state, cluster)?.to;
  const working = claimants.filter(servesAsPrimary);
  const serving = working.find(({ addr }) => addr === lastAddr) ?? working[0];
  if (serving !== undefined) return { node: serving, isServing: true };
  const last = claimants.find((node) => node === committed) ?? claimants[0] ?? committed;
  return last === undefined ? null : { node: last, isServing: false };
}

/** The node without its override, if a failover had to promote it nevertheless. */
export function asRouted(state: Pick<StateView, "failovers">, node: NodeRecord): NodeRecord {
  const record = node.overlay === null ? undefined : primaryRecord(state, node.cluster);
  return record?.ignoresOverride === true && record.to === node.addr ? { ...node, overlay: null } : node;
}

/** The role that other tools see. A dead primary keeps its role in the state, and must not appear beside its successor. */
export function publishedRoleOf({ addr, role }: NodeRecord, primary: Primary | null): NodeRecord["role"] {
  if (primary?.isServing === true && primary.node.addr === addr) return "primary";
  return role === "replica" ? role : null;
}

/** With a check that has `roles`, the primary is the only claimant. Without any, it is the one that went down last. */
function checkedPrimary(state: Pick<StateView, "nodes">, cluster: string): Primary | null {
  const [node, rival] = primaryClaimants(state, cluster);
  if (node !== undefined) return rival === undefined ? { node, isServing: node.overlay === null } : null;
  const [last] = clusterNodes(state, cluster)
    .filter(({ role }) => role === "primary")
    .sort((left, right) => right.sinceMs - left.sinceMs);
  return last === undefined ? null : { node: last, isServing: false };
}

/** The only claimant in a cluster that has a check with `roles`. Undefined in all other cases. */
export function soleClaimant(
  state: Pick<StateView, "config" | "nodes">,
  cluster: string,
): NodeRecord | undefined {
  if (!hasRoleCheck(clusterConfig(state, cluster))) return undefined;
  const [node, rival] = primaryClaimants(state, cluster);
  return rival === undefined ? node : undefined;
}

function servesAsPrimary(node: NodeRecord): boolean {
  return node.role === "primary" && node.overlay === null && heldStateOf(node) !== "down";
}

export function isExternalNode(state: Pick<StateView, "config">, { cluster, addr }: NodeRef): boolean {
  return failoverPolicyOf(state, cluster).externalPrimary === addr;
}

/** Whether the node has never joined its cluster's replication. If it is a primary, its data is unrelated. */
export function isForeignNode(
  state: Pick<StateView, "config" | "failovers" | "featureLevel">,
  { cluster, addr, hasJoined }: NodeRecord,
): boolean {
  if (hasJoined === true || clusterConfig(state, cluster)?.failover !== "auto") return false;
  return allows(state, "bootstrap") && (primaryRecord(state, cluster)?.to ?? addr) !== addr;
}

export function isObserved(state: Pick<StateView, "config">, cluster: string): boolean {
  return clusterConfig(state, cluster)?.failover === "observe";
}

/** The reported fence that keeps a cluster's committed primary from accepting writes, if there is one. */
export function openFenceOf(state: Pick<StateView, "failovers">, cluster: string): FenceRecord | undefined {
  return primaryRecord(state, cluster)?.fences?.find(isOpenFence);
}

export function isOpenFence({ isPrimary, untilMs }: FenceRecord): boolean {
  return isPrimary && untilMs === undefined;
}
