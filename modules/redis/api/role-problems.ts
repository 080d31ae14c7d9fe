import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { FENCE_CAUSE_TEXTS } from "../../../common/display/fence-text.js";
import { nodeKey } from "../../../common/model/node.js";
import { FENCE_ADDR } from "../../../common/redis/status.js";
import { fencedPrimary } from "../failover/reports/problems.js";
import { currentPrimary, openFenceOf, primaryRecord } from "../../../coordinator/state/failover/primary.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import type { ControlContext, Problem } from "../../../coordinator/api/context.js";
import { roleAnomalyOf } from "../../../coordinator/api/status/role-anomaly.js";

/** Failovers that are waiting for an operator, with the reason and the options, and running backups. */
export function failoverProblems(
  { name }: ClusterConfig,
  { failovers }: ControlContext,
  hasOutage: boolean,
): Problem[] {
  return failovers
    .problemsOf(name)
    .filter(({ isFallback }) => !(isFallback === true && hasOutage))
    .map(({ isFallback: _isFallback, ...problem }) => ({
      severity: "error",
      ...problem,
      subject: `cluster ${name}`,
    }));
}

/** A fenced primary. Its agent reports that before a health check can, and a health check also without the agent. */
export function fenceProblems({ name }: ClusterConfig, { replica, knowledge }: ControlContext): Problem[] {
  const primary = currentPrimary(replica.state, name);
  // The fence of a primary that has died stays open until the failover.
  if (primary === null || (primary.node.state === "down" && primary.node.isConclusive)) return [];
  const { node } = primary;
  const fence = openFenceOf(replica.state, name);
  // Checks from before the promotion describe a replica, which was fenced for that promotion.
  const isChecked = isReporting(node) && node.cutIndex > (primaryRecord(replica.state, name)?.end.index ?? 0);
  const isSeenFenced = isChecked && knowledge.factsOf(node)["primary"] === FENCE_ADDR;
  if (fence?.addr !== node.addr && !isSeenFenced) return [];
  const reason = fence === undefined ? "" : `: ${FENCE_CAUSE_TEXTS[fence.reason]}`;
  const { message, hint } = fencedPrimary(name, node.addr);
  return [{ severity: "error", subject: `cluster ${name}`, message: message + reason, hint }];
}

/** Replicas that do not replicate directly from the primary. A failover would skip them. */
export function replicaProblems(nodes: readonly NodeRecord[], context: ControlContext): Problem[] {
  return nodes.flatMap((node): Problem[] => {
    const anomaly = node.role === "replica" && isReporting(node) ? roleAnomalyOf(node, context) : null;
    if (anomaly === null || anomaly.remedy === "") return [];
    const message = `Misconfigured: it is a replica ${anomaly.text}`;
    const hint = `If it does not belong to this cluster: duckctl nodes remove ${node.cluster} ${node.addr}. Otherwise attach it to the primary, which erases any data that the primary lacks: ${anomaly.remedy}`;
    return [{ severity: "warning", subject: `node ${nodeKey(node)}`, message, hint }];
  });
}

/** The facts of any other node are from before it failed or its observers left. */
function isReporting({ state }: NodeRecord): boolean {
  return state === "healthy" || state === "degraded";
}
