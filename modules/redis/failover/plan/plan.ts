/** Decides the next step for one Redis cluster. Pure. Start here: the rules are in order of priority. */
import { leavesRolesAlone } from "../../../../common/config/cluster-types.js";
import { isAutomatic } from "../../../../common/model/redis/failover.js";
import { holdsAllOf } from "../../safety/history.js";
import { candidateOf, wasPromotedByUs } from "./candidates.js";
import { planExternal } from "./external-primary.js";
import { planAdoption, planBootstrap } from "./plan-adoption.js";
import { planRecovery } from "./plan-recovery.js";
import { handoverDueMs, planRelief } from "./plan-relief.js";
import { planRepairs } from "./plan-repairs.js";
import { planRequest } from "./plan-request.js";
import { hasOverdueScript, hasRestarted, isServing, mayBeSlow } from "./primary-health.js";
import { fencedWhilePaused } from "../reports/problems.js";
import { isLive, serverAt, wait } from "../view.js";
import type { FailoverAction, ClusterView, LiveServer } from "../view.js";

export function plan(view: ClusterView): FailoverAction {
  const action = desiredAction(view);
  const { inProgress } = view;
  if (inProgress === undefined || isStepTowards(action, inProgress.to)) return action;
  const target = serverAt(view, inProgress.to);
  if (action.kind === "wait" && target !== undefined && mayBeSlow(view, target))
    return { kind: "probeAgain" };
  const problem =
    action.kind === "refuse" ? action.problem : action.kind === "wait" ? action.problems[0] : undefined;
  return { kind: "abort", note: problem?.message ?? "the servers changed before it could be completed" };
}

function desiredAction(view: ClusterView): FailoverAction {
  const { mode, primary, request, inProgress } = view;
  if (leavesRolesAlone(mode)) return wait("notManaged");
  // 1. Stop an endless script, which keeps its server from taking any role.
  const blocked = mode === "auto" ? view.servers.find((server) => hasOverdueScript(view, server)) : undefined;
  if (blocked !== undefined) return { kind: "stopScript", addr: blocked.addr };
  // 2. Finish or abandon a switchover that was interrupted.
  if (inProgress !== undefined && inProgress.from !== null)
    return planInterruptedSwitchover(view, inProgress.from, inProgress.to);
  // 3. Carry out an operator's request, whether this leader or an earlier one received it.
  if (inProgress !== undefined && request?.addr !== inProgress.to && !isAutomatic(inProgress.by))
    return planRequest(view, { kind: "promote", addr: inProgress.to, isForced: false });
  if (request !== null && (inProgress === undefined || inProgress.to === request.addr))
    return planRequest(view, request);
  // 4. Follow an external primary until the cutover, and keep it from accepting writes afterwards.
  const external = planExternal(view);
  if (external !== null) return external;
  // 5. Choose the first primary.
  if (primary === undefined) return mode === "auto" ? planBootstrap(view) : wait("notManaged");
  // 6. If roles were changed without the coordinators, record the live topology.
  const adoption = planAdoption(view, primary);
  if (adoption !== null) return adoption;
  // 7. Keep a working primary, and make all other servers replicate from it.
  if (isServing(view, primary)) return planForWorkingPrimary(view, primary);
  // 8. Replace or resume a primary that does not work.
  if (mode === "auto") return planRecovery(view, primary);
  const hasNoWriter = view.servers.every(({ status }) => status?.role !== "primary");
  return primary.status?.role === "fenced" && hasNoWriter
    ? wait("blocked", fencedWhilePaused(view, primary))
    : wait("notManaged");
}

function planForWorkingPrimary(view: ClusterView, primary: LiveServer): FailoverAction {
  const action = planRelief(view, primary) ?? planRepairs(view, primary);
  const untilMs = handoverDueMs(view, primary);
  return action.kind === "wait" && untilMs > view.nowMs && untilMs < Infinity
    ? { ...action, untilMs }
    : action;
}

/** A switchover demotes the old primary before it promotes the new one, so the roles show how far it got. */
function planInterruptedSwitchover(view: ClusterView, from: string, to: string): FailoverAction {
  const [old, next] = [serverAt(view, from), serverAt(view, to)];
  if (
    old?.status?.role === "primary" &&
    !old.status.isLoading &&
    old.status.runId === (view.evidence?.runId ?? old.status.runId)
  )
    return { kind: "abort", note: "the coordinator that led the switchover stopped" };
  if (old?.status === null && next?.status?.role === "replica")
    return { kind: "abort", note: `${from} does not respond` };
  // The old primary may have resumed when its write pause ended, and no client is routed to the target before the commit.
  if (view.mode === "auto" && isLive(next) && !wasPromotedByUs(view, next)) {
    const { isRestartedReplica, shortfall } = candidateOf(view, next);
    if (isRestartedReplica) return { kind: "abort", note: `${to} restarted` };
    const hasAllWrites =
      isLive(old) && !hasRestarted(view, old.status) && holdsAllOf(next.status, old.status);
    if (shortfall !== null && !hasAllWrites) return { kind: "abort", note: `${to} ${shortfall.text}` };
  }
  return planRequest(view, { kind: "promote", addr: to, isForced: false });
}

/** Whether an action is a step of the change to `target`. */
function isStepTowards(action: FailoverAction, target: string): boolean {
  if (action.kind === "expireLeases") return action.next === target;
  if (action.kind === "promote") return action.addr === target;
  return ["probeAgain", "fence", "detach", "stopScript", "abort"].includes(action.kind);
}
