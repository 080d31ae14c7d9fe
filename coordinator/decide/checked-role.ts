/** The role to commit for a node of a cluster that has a check with `roles`. */
import type { NodeRole, NodeState } from "../../common/model/node.js";
import { ROLE_FACT } from "../../common/model/observation.js";
import { isRoleCheck } from "../../common/config/cluster-types.js";
import { primaryClaimants } from "../state/failover/primary.js";
import type { NodeRecord, StateView } from "../state/model.js";
import { isCounted, nearestFirst } from "./evidence.js";
import type { Evidence } from "./evidence.js";

/**
 * One response changes the role, without `rise` and `fall`. Without a response the role stays, unless it is known to be
 * outdated.
 * @param to The state that the votes call for.
 */
export function checkedRoleOf(
  state: Pick<StateView, "nodes">,
  record: NodeRecord,
  to: NodeState,
  evidence: readonly Evidence[],
): NodeRole | null {
  // A new node gets its role together with its first state.
  if (to === "unknown" && record.heldState === "unknown") return record.role;
  const reported = reportedRoleOf(evidence);
  if (reported !== undefined) return reported === "primary" || reported === "replica" ? reported : null;
  const isReturning = record.heldState === "down" && (to === "healthy" || to === "degraded");
  // No observer can reach the node, so it may never be marked down, and would block its successor forever.
  const isSuperseded =
    to === "unknown" &&
    record.role === "primary" &&
    primaryClaimants(state, record.cluster).some((other) => other !== record && other.state !== "unknown");
  return isReturning || isSuperseded ? null : record.role;
}

/** The nearest observer that has a current response decides, so that observers that disagree cannot cause flapping. */
function reportedRoleOf(evidence: readonly Evidence[]): string | undefined {
  // A response from before a nearer observer's last response or failures may describe the node before its demotion.
  let notBeforeMs = -Infinity;
  for (const each of nearestFirst(evidence.filter(({ check }) => isRoleCheck(check)))) {
    const { report, sinceMs } = each.history;
    const role = report.observation.facts?.[ROLE_FACT];
    const isCurrent = isCounted(each) && !each.isOverdue && report.takenAtMs >= notBeforeMs;
    if (role !== undefined && isCurrent) return role;
    if (role !== undefined) notBeforeMs = Math.max(notBeforeMs, report.takenAtMs);
    else if (report.observation.outcome === "failed") notBeforeMs = Math.max(notBeforeMs, sinceMs);
  }
  return undefined;
}
