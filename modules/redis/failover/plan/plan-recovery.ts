/** What to do when the committed primary is lost, restarted or fenced: resume it, replace it, or wait. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { BY_AUTO_FAILOVER } from "../../../../common/model/redis/failover.js";
import { formatUtcTime } from "../../../../common/text/time-format.js";
import { hasUnrecordedPromotion, holdsAllOf } from "../../safety/history.js";
import { andList } from "../../../../common/text/name-list.js";
import { candidateOf, wasPromotedByUs } from "./candidates.js";
import type { PrimaryCandidate } from "./candidates.js";
import { dataWaitFor, isAwaited } from "./data-wait.js";
import type { DataWait } from "./data-wait.js";
import { doubtAbout } from "../datasets/confirmed-writes.js";
import { hasCurrentId } from "../datasets/lineage.js";
import { planPromotion } from "./plan-promotion.js";
import { planProof } from "./plan-proof.js";
import { recordedStop } from "./presumption.js";
import {
  agentExpectedUntilMs,
  diagnose,
  hasRestarted,
  isAgentLate,
  isHeldByOperator,
  isSeenServing,
  mayBeSlow,
} from "./primary-health.js";
import { waitForOperator } from "../reports/problems.js";
import { nextRoleChangeMs } from "../role-changes.js";
import { rankCandidates, successorOf } from "./succession.js";
import { isLive, wait } from "../view.js";
import type { ClusterView, FailoverAction, LiveServer, ServerView } from "../view.js";

const NO_REPLICA = "and no replica is eligible for automatic failover";

export function planRecovery(view: ClusterView, primary: ServerView): FailoverAction {
  if (isHeldByOperator(view, primary) && primary.status?.isLoading !== false) return wait("notManaged");
  // The target of the failover in progress may have accepted writes already.
  const promoted = view.servers
    .filter(isLive)
    .find((server) => server !== primary && !server.status.isLoading && wasPromotedByUs(view, server));
  if (promoted !== undefined) return planAutoPromotion(view, promoted, "");
  if (!isLive(primary)) return planForSilentPrimary(view, primary);
  const { addr, status } = primary;
  if (status.isLoading) return planSuccession(view, primary, `${addr} restarted and is loading its data`);
  const event = hasRestarted(view, status)
    ? "restarted"
    : status.role === "fenced"
      ? "is fenced"
      : "was reconfigured as a replica";
  const action =
    event === "is fenced" && doubtAbout(view, addr) === null
      ? planResume(view, primary)
      : planSuccession(view, primary, `${addr} ${event}`);
  // Until the decision is made, replicas must not copy what a restarted primary has loaded.
  const isUndecided = action.kind === "wait" || action.kind === "probeAgain";
  return isUndecided && status.role === "primary" && primary.attempts.retryAtMs <= view.nowMs
    ? { kind: "fence", addr }
    : action;
}

/** The gate cannot see a removed primary, so it is replaced only if it had stopped or passed the gate before. */
export function planAfterRemoval(view: ClusterView, reason: string): FailoverAction {
  const { evidence, inProgress, servers, policy, nowMs } = view;
  const missing = servers.filter(({ status }) => status?.isLoading !== false);
  if (missing.some(({ addr, probedMs }) => addr === inProgress?.to && nowMs - probedMs < policy.downAfterMs))
    return { kind: "probeAgain" };
  const best = missing.length === 0 ? successorOf(view) : undefined;
  if (best === undefined || best.shortfall?.isKnown === true) return waitForOperator(view, reason);
  const { server } = best;
  const wasPromoted =
    server.abortedId !== undefined && hasUnrecordedPromotion(evidence?.history ?? [], server.status);
  return recordedStop(view) !== undefined || inProgress?.to === server.addr || wasPromoted
    ? planAutoPromotion(view, server, reason)
    : waitForOperator(view, reason);
}

function planForSilentPrimary(view: ClusterView, primary: ServerView): FailoverAction {
  const { inProgress } = view;
  const diagnosis = diagnose(view, primary);
  if (diagnosis.kind === "uncertain")
    return inProgress !== undefined && inProgress.to !== primary.addr
      ? planSuccession(view, primary, "")
      : (planRivalFence(view) ??
          planReattach(view, primary) ??
          wait("primaryMayRespond", null, diagnosis.untilMs));
  return planSuccession(view, primary, diagnosis.reason);
}

/** The silent primary may be accepting writes, so no other server may, such as a former primary that has just woken. */
function planRivalFence({ servers, nowMs }: ClusterView): FailoverAction | null {
  const rival = servers
    .filter(isLive)
    .filter(({ status, isForeign }) => status.role === "primary" && !status.isLoading && !isForeign)
    .find(({ attempts }) => attempts.retryAtMs <= nowMs);
  return rival === undefined ? null : { kind: "fence", addr: rival.addr };
}

/** Returns a replica that was detached as a precaution to a primary that only the leader cannot reach. */
function planReattach(view: ClusterView, primary: ServerView): FailoverAction | null {
  const { nowMs } = view;
  if (view.withheldSinceMs !== null || primary.isolation !== undefined) return null;
  if (mayBeSlow(view, primary) || !isSeenServing(view, primary)) return null;
  const detached = view.servers
    .filter(isLive)
    .filter(({ status }) => status.role === "fenced" && hasCurrentId(view, status))
    .filter(({ detachedSinceMs }) => (detachedSinceMs ?? Infinity) < primary.respondedMs)
    .find((server) => nowMs >= Math.max(server.attempts.retryAtMs, nextRoleChangeMs(view, server)));
  return detached === undefined ? null : { kind: "attach", addrs: [detached.addr], isConfirmed: false };
}

/** The fenced primary has all writes. It stays, unless an agent without a leader keeps fencing it and a replica has them too. */
function planResume(view: ClusterView, primary: LiveServer): FailoverAction {
  const { addr, status, attempts } = primary;
  const isRefenced =
    isAgentLate(view, primary) && view.nowMs - (attempts.roleChanges?.atMs ?? -Infinity) < TIMING.restartMs;
  const twin = rankCandidates(view, ({ isEligible }) => isEligible)
    .map(({ server }) => server)
    .filter((each) => holdsAllOf(each.status, status))
    .find((each) => each.addr === view.inProgress?.to || (isRefenced && !isAgentLate(view, each)));
  if (twin !== undefined)
    return planAutoPromotion(view, twin, `${addr} is fenced, and its agent cannot reach the leader`);
  const untilMs = Math.max(nextRoleChangeMs(view, primary), agentExpectedUntilMs(primary));
  return view.nowMs < untilMs && view.inProgress === undefined
    ? wait(view.nowMs < agentExpectedUntilMs(primary) ? "awaitingAgent" : "backingOff", null, untilMs)
    : planAutoPromotion(view, primary, `${addr} was fenced, and no other node has accepted writes`);
}

/** The newest data wins, after a wait for missing servers that may bring newer data. */
function planSuccession(view: ClusterView, primary: ServerView, reason: string): FailoverAction {
  if (view.servers.some((server) => isAwaited(view, primary, server))) return { kind: "probeAgain" };
  const successor = successorOf(view);
  if (successor === undefined) return waitForOperator(view, `${reason}, ${NO_REPLICA}`);
  const best = successor.server;
  const doubt = doubtAbout(view, best.addr);
  if (doubt !== null) return planProof(view, best, doubt, reason);
  const dataWait = dataWaitFor(view, primary, successor);
  return dataWait === null
    ? planAutoPromotion(view, best, reason + comparisonOf(primary, best))
    : planDataWait(view, successor, dataWait, reason);
}

/** Tells the operator what the failover waits for, and promotes the successor when the wait ends. */
function planDataWait(
  view: ClusterView,
  { server: best, shortfall }: PrimaryCandidate,
  { missing, untilMs }: DataWait,
  reason: string,
): FailoverAction {
  const { nowMs, wallMs } = view;
  const holders = andList(missing.map(({ addr }) => addr));
  const isPrimaryMissing = missing.some((server) => server === view.primary);
  if (untilMs === Infinity)
    return waitForOperator(
      view,
      isPrimaryMissing
        ? `${reason}, ${NO_REPLICA}`
        : `${reason} and may have lost data that ${holders} still holds`,
    );
  const risk = `${best.addr} ${shortfall?.text ?? "may lack the last writes"}`;
  const loss = `${risk}. Newer writes may remain on ${holders}. A server that returns with them is backed up`;
  const promotion = planAutoPromotion(view, best, `${reason}. ${loss}`);
  if (nowMs >= untilMs) return promotion;
  const lack = `${best.addr} ${shortfall?.isKnown === true ? "lacks" : "may lack"} writes`;
  // The operator must not wait for a promotion that the gate will never allow.
  if (
    promotion.kind === "wait" &&
    promotion.reason === "blocked" &&
    (promotion.untilMs ?? Infinity) === Infinity
  )
    return {
      ...promotion,
      problems: promotion.problems.map((each) => ({ ...each, message: `${each.message}. ${lack}` })),
    };
  const until = formatUtcTime(wallMs + untilMs - nowMs, wallMs);
  const situation = `${reason}. ${lack}, so failover waits for ${isPrimaryMissing ? "the primary" : holders} until ${until}, and then promotes ${best.addr}`;
  return { ...waitForOperator(view, situation), untilMs };
}

/** Completes the reason for a choice in which the primary took part. */
function comparisonOf(primary: ServerView, best: LiveServer): string {
  if (primary.status?.isLoading !== false) return "";
  return best === primary
    ? ", and no replica holds newer data"
    : `, and may hold less data than ${best.addr}`;
}

function planAutoPromotion(view: ClusterView, server: LiveServer, reason: string): FailoverAction {
  const { problem, retryAtMs } = server.attempts;
  const isInterim =
    server === view.primary ? view.record?.isInterim === true : candidateOf(view, server).isUnwanted;
  return view.nowMs < retryAtMs
    ? wait("backingOff", problem, retryAtMs)
    : planPromotion(view, {
        addr: server.addr,
        by: BY_AUTO_FAILOVER,
        reason,
        ...(isInterim && { isInterim, ...(server.status.priority === 0 && { hasPriorityZero: true }) }),
      });
}
