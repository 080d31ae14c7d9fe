/** The role to commit for a node of a cluster that has a check with `roles`. */
import { majorityOf } from "../../common/model/majority.js";
import type { NodeRole, NodeState } from "../../common/model/node.js";
import { ROLE_FACT } from "../../common/model/observation.js";
import { isRoleCheck } from "../../common/config/cluster-types.js";
import { primaryClaimants } from "../state/state.js";
import type { NodeRecord, StateView } from "../state/model.js";
import type { MemberVote } from "./context.js";
import { isCounted, nearestFirst } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";
import { SILENCE_MS } from "./tally.js";

export type RoleEvidence = {
  /** The leader's own evidence. */
  readonly evidence: readonly Evidence[];
  readonly votes: readonly MemberVote[];
  readonly memberCount: number;
  /** The time since `isRoleChecked` last held. */
  readonly uncheckedMs: number;
};

/**
 * One response changes the role, without `rise` and `fall`. Without a response the role stays, unless it is known to be
 * outdated.
 * @param to The state that the votes call for.
 */
export function checkedRoleOf(
  state: Pick<StateView, "nodes">,
  record: NodeRecord,
  to: NodeState,
  { evidence, votes, memberCount, uncheckedMs }: RoleEvidence,
): NodeRole | null {
  // A new node gets its role together with its first state.
  if (to === "unknown" && record.heldState === "unknown") return record.role;
  const reported = reportedRoleOf(evidence) ?? majorityRoleOf(votes, memberCount);
  if (reported !== undefined) return reported === "primary" || reported === "replica" ? reported : null;
  const isReturning = record.heldState === "down" && (to === "healthy" || to === "degraded");
  // No observer can run the role check, so the node may never be marked down, and would block its successor forever.
  const isSuperseded =
    (to === "unknown" || uncheckedMs >= SILENCE_MS) &&
    record.role === "primary" &&
    primaryClaimants(state, record.cluster).some((other) => other !== record && other.state !== "unknown");
  return isReturning || isSuperseded ? null : record.role;
}

/** Whether an observer runs the role check. Other checks can keep a node healthy while none does. */
export function isRoleChecked(evidence: readonly Evidence[], votes: readonly MemberVote[]): boolean {
  return (
    evidence.some((each) => isRoleCheck(each.check) && isCounted(each)) ||
    votes.some(({ reportedRole }) => reportedRole !== undefined)
  );
}

/** A leader that is partitioned from the node relies on the other coordinators, whose votes keep the node healthy. */
function majorityRoleOf(votes: readonly MemberVote[], memberCount: number): string | undefined {
  const roles = votes.flatMap(({ reportedRole }) => reportedRole ?? []);
  return roles.find((role) => roles.filter((each) => each === role).length >= majorityOf(memberCount));
}

/** The nearest observer that has a current response decides, so that observers that disagree cannot cause flapping. */
export function reportedRoleOf(evidence: readonly Evidence[]): string | undefined {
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
