/** Switches over before a Redis primary, or the agent that fences it, is removed. */
import { managesRoles } from "../../../common/config/cluster-types.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Switchover } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import { isOutOfService } from "../failover/switchover/drained-primaries.js";
import { fencingAgentOf, clusterConfig, clusterNodes } from "../../../coordinator/state/state.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { currentPrimary } from "../../../coordinator/state/failover/primary.js";
import type { ControlContext, RemovalRequest } from "../../../coordinator/api/context.js";
import { requireFeature } from "../../../coordinator/api/rpc/propose.js";

/** `to` is the replica to promote. It is empty if none can take over; `problem` then gives the reason. */
type PlannedSwitchover = Omit<Switchover, "$typeName">;

type RemovalContext = ControlContext & { readonly failovers: Pick<FailoverManager, "assess" | "promote"> };

type RemovalTarget = {
  /** For messages, such as `agent "a1"`. */
  readonly subject: string;
  /** The working primaries that must be replaced first. */
  readonly primaries: readonly NodeRef[];
  /** Whether the removal affects a node, which rules it out as the new primary. */
  readonly affects: (node: NodeRecord) => boolean;
};

function agentRemoval(context: ControlContext, agentId: string): RemovalTarget {
  const { replica, fleet } = context;
  const { state } = replica;
  const affects = (node: NodeRecord): boolean =>
    node.declaredBy === agentId || (fleet.localAgentOf(node) ?? fencingAgentOf(state, node)) === agentId;
  const primaries = Object.values(state.config.value.clusters).flatMap(({ name, failover }) => {
    const primary = workingPrimary(context, name);
    if (primary === undefined || !affects(primary)) return [];
    // Agents fence only with `failover: auto`. Nodes that the agent declared are removed with it.
    return failover === "auto" || (primary.declaredBy === agentId && hasReplica(context, name))
      ? [primary]
      : [];
  });
  return { subject: `agent "${agentId}"`, primaries, affects };
}

function nodeRemoval(context: ControlContext, node: NodeRef): RemovalTarget {
  const isNeeded =
    workingPrimary(context, node.cluster)?.addr === node.addr && hasReplica(context, node.cluster);
  return {
    subject: `node ${node.cluster}/${node.addr}`,
    primaries: isNeeded ? [node] : [],
    affects: ({ addr }) => addr === node.addr,
  };
}

/** The cluster's primary. Undefined if there is none, if it is down, or if another tool manages the roles. */
function workingPrimary({ replica: { state } }: ControlContext, cluster: string): NodeRecord | undefined {
  if (!managesRoles(clusterConfig(state, cluster))) return undefined;
  const node = currentPrimary(state, cluster)?.node;
  return node?.state === "down" ? undefined : node;
}

function hasReplica({ replica: { state } }: ControlContext, cluster: string): boolean {
  const primary = currentPrimary(state, cluster)?.node;
  return clusterNodes(state, cluster).some((node) => node !== primary && node.role === "replica");
}

/**
 * Switches over from the affected primaries. With `needsConfirmation` it only returns the plan.
 * @throws ClusterduckError CONFLICT if a switchover is impossible or fails and the request is not forced.
 */
export async function switchOverBeforeRemoval(
  context: RemovalContext,
  request: RemovalRequest,
): Promise<PlannedSwitchover[]> {
  const { target } = request;
  const removal = "agentId" in target ? agentRemoval(context, target.agentId) : nodeRemoval(context, target);
  const refuseUnlessForced = ({ cluster, from, problem }: PlannedSwitchover): void => {
    if (problem === "" || request.isForced) return;
    const message = `Cannot remove ${removal.subject}: ${from} is the primary of cluster "${cluster}" and cannot be replaced: ${problem}`;
    const hint = `duckctl failovers check ${cluster}; --force removes it anyway, and writes to the cluster may stop`;
    throw new ClusterduckError("CONFLICT", message, { hint });
  };
  const plan = await Promise.all(
    removal.primaries.map((primary) => planSwitchover(context, removal, primary)),
  );
  plan.forEach(refuseUnlessForced);
  if (request.needsConfirmation) return plan;
  const switchovers: PlannedSwitchover[] = [];
  for (const planned of plan) {
    const outcome = planned.to === "" ? planned : await switchOver(context, planned, request.by);
    refuseUnlessForced(outcome);
    switchovers.push(outcome);
  }
  return switchovers;
}

async function planSwitchover(
  { replica, failovers }: RemovalContext,
  { affects }: RemovalTarget,
  { cluster, addr: from }: NodeRef,
): Promise<PlannedSwitchover> {
  const { wouldPromote, nodes } = await failovers.assess(cluster);
  const remaining = clusterNodes(replica.state, cluster).filter(
    (node) => !affects(node) && !isOutOfService(replica.state, nodeKey(node)),
  );
  const candidates = nodes.filter(({ addr }) => remaining.some((node) => node.addr === addr));
  const eligible = candidates.filter(({ isEligible }) => isEligible);
  const best = eligible.find(({ addr }) => addr === wouldPromote) ?? eligible[0];
  if (best !== undefined) return { cluster, from, to: best.addr, problem: "" };
  const reasons = candidates.map(({ addr, ineligibleBecause }) => `${addr} ${ineligibleBecause}`);
  const problem =
    reasons.length === 0
      ? "no enabled replica would remain"
      : `no replica is eligible (${reasons.join("; ")})`;
  return { cluster, from, to: "", problem };
}

async function switchOver(
  context: RemovalContext,
  planned: PlannedSwitchover,
  by: string,
): Promise<PlannedSwitchover> {
  try {
    await requireFeature(context, "failovers", "failovers");
    // The request ID is reserved for the removal itself.
    await context.failovers.promote({ cluster: planned.cluster, addr: planned.to }, { by, requestId: "" });
    return planned;
  } catch (thrown) {
    if (!(thrown instanceof ClusterduckError && ["CONFLICT", "UNREACHABLE"].includes(thrown.code)))
      throw thrown;
    return { ...planned, to: "", problem: messageOf(thrown) };
  }
}
