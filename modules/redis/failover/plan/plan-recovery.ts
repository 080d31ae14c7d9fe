/** What to do when the committed primary is lost, restarted or fenced: resume it, replace it, or wait. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { BY_AUTO_FAILOVER } from "../../../../common/model/redis/failover.js";
import { formatUtcTime } from "../../../../common/text/time-format.js";
import { holdsAllOf } from "../../safety/history.js";
import {
  defersToPrimary,
  eligibleReplicas,
  hasFewerKeys,
  isKnownBehind,
  isRestartedReplica,
  isUpToDate,
  wasPromotedByUs,
} from "./candidates.js";
import { doubtAbout } from "../datasets/confirmed-writes.js";
import { hasCurrentId, positionOf } from "../datasets/lineage.js";
import { planPromotion, planSwitchover } from "./plan-promotion.js";
import { planProof } from "./plan-proof.js";
import {
  agentExpectedUntilMs,
  diagnose,
  hasRestarted,
  isAgentLate,
  isSeenServing,
  mayBeSlow,
} from "./primary-health.js";
import { waitForOperator } from "../reports/problems.js";
import { nextRoleChangeMs } from "../role-changes.js";
import { isAwaited, isDoubtful, isUnwanted, rankCandidates, successorOf } from "./succession.js";
import { isLive, wait } from "../view.js";
import type { ClusterView, FailoverAction, LiveServer, PrimaryChoice, ServerView } from "../view.js";

type Cause = Pick<PrimaryChoice, "reason" | "isForStall">;

export function planRecovery(view: ClusterView, primary: ServerView): FailoverAction {
  // An operator has taken the primary out of service, for example to restart it.
  if (primary.node.overlay !== null && view.record?.isInterim !== true && primary.status?.isLoading !== false)
    return wait("notManaged");
  // The target of the failover in progress may have accepted writes already.
  const promoted = view.servers
    .filter(isLive)
    .find((server) => server !== primary && !server.status.isLoading && wasPromotedByUs(view, server));
  if (promoted !== undefined) return planAutoPromotion(view, promoted, { reason: "" });
  if (!isLive(primary)) return planForSilentPrimary(view, primary);
  const { addr, status } = primary;
  if (status.isLoading)
    return planSuccession(view, primary, { reason: `${addr} restarted and is loading its data` });
  const event = hasRestarted(view, status)
    ? "restarted"
    : status.role === "fenced"
      ? "is fenced"
      : "was reconfigured as a replica";
  const action =
    event === "is fenced" && doubtAbout(view, addr) === null
      ? planResume(view, primary)
      : planSuccession(view, primary, { reason: `${addr} ${event}` });
  // Until the decision is made, replicas must not copy what a restarted primary has loaded.
  const isUndecided = action.kind === "wait" || action.kind === "probeAgain";
  return isUndecided && status.role === "primary" && primary.attempts.retryAtMs <= view.nowMs
    ? { kind: "fence", addr }
    : action;
}

function planForSilentPrimary(view: ClusterView, primary: ServerView): FailoverAction {
  const { cooldownUntilMs, wallMs, inProgress } = view;
  const diagnosis = diagnose(view, primary);
  if (diagnosis.kind === "uncertain")
    return inProgress !== undefined && inProgress.to !== primary.addr
      ? planSuccession(view, primary, { reason: "" })
      : (planReattach(view, primary) ?? wait("primaryMayRespond", null, diagnosis.untilMs));
  const { kind: _kind, ...cause } = diagnosis;
  const until = formatUtcTime(cooldownUntilMs, wallMs);
  return cause.isForStall === true && inProgress === undefined && wallMs < cooldownUntilMs
    ? waitForOperator(
        view,
        `${cause.reason}. The previous primary stalled too, so failover waits until ${until}`,
      )
    : planSuccession(view, primary, cause);
}

/** Returns a replica that was detached as a precaution to a primary that only the leader cannot reach. */
function planReattach(view: ClusterView, primary: ServerView): FailoverAction | null {
  const { nowMs } = view;
  if (view.withheldSinceMs !== null || mayBeSlow(view, primary) || !isSeenServing(view, primary)) return null;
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
  const twin = rankCandidates(view, eligibleReplicas(view))
    .filter((each) => holdsAllOf(each.status, status))
    .find((each) => each.addr === view.inProgress?.to || (isRefenced && !isAgentLate(view, each)));
  if (twin !== undefined)
    return planAutoPromotion(view, twin, {
      reason: `${addr} is fenced, and its agent cannot reach the leader`,
    });
  const untilMs = Math.max(nextRoleChangeMs(view, primary), agentExpectedUntilMs(primary));
  return view.nowMs < untilMs && view.inProgress === undefined
    ? wait(view.nowMs < agentExpectedUntilMs(primary) ? "awaitingAgent" : "backingOff", null, untilMs)
    : planAutoPromotion(view, primary, {
        reason: `${addr} was fenced, and no other node has accepted writes`,
      });
}

/** The newest data wins, unless a server that is missing may bring newer data. */
function planSuccession(view: ClusterView, primary: ServerView, cause: Cause): FailoverAction {
  if (view.servers.some((server) => isAwaited(view, server))) return { kind: "probeAgain" };
  const best = successorOf(view);
  const doubt = best === undefined ? null : doubtAbout(view, best.addr);
  if (best !== undefined && doubt !== null) return planProof(view, best, doubt, cause.reason);
  if (best === undefined || primary.status?.isLoading !== false)
    return planFailover(view, primary, best, cause);
  const objection = objectionAfterRestart(view, primary as LiveServer, best);
  if (objection !== null) return waitForOperator(view, `${cause.reason} ${objection}`);
  const comparison =
    best === primary ? "no replica holds newer data" : `may hold less data than ${best.addr}`;
  return planAutoPromotion(view, best, { reason: `${cause.reason}, and ${comparison}` });
}

/** The primary is missing. If it returns, nothing is lost, which is worth a wait if no replica has its last writes. */
function planFailover(
  view: ClusterView,
  primary: ServerView,
  best: LiveServer | undefined,
  cause: Cause,
): FailoverAction {
  const { nowMs, wallMs } = view;
  const eligible = eligibleReplicas(view);
  if (best === undefined || eligible.length === 0)
    return waitForOperator(view, `${cause.reason}, and no replica is eligible for automatic failover`);
  // No eligible replica has newer data than `best`, so each of them vouches for it.
  const witnesses = [best, ...eligible];
  const waitMs = Math.min(...witnesses.map((server) => patienceMs(view, primary, server)));
  const untilMs = isLive(primary)
    ? Infinity
    : Math.min(primary.respondedMs, primary.writableMs ?? Infinity) + waitMs;
  if (nowMs >= untilMs || witnesses.some((server) => isUpToDate(view, server)))
    return planAutoPromotion(view, best, cause);
  const until =
    untilMs === Infinity
      ? ""
      : ` until ${formatUtcTime(wallMs + untilMs - nowMs, wallMs)}, and then promotes ${best.addr}`;
  return waitForOperator(
    view,
    `${cause.reason}. ${best.addr} may lack writes, so failover waits for the primary${until}`,
  );
}

/** How long to wait for a missing primary before its data is given up for that of a replica that may lack writes. */
function patienceMs(view: ClusterView, primary: ServerView, replica: LiveServer): number {
  const { waitForPrimaryMs, busyTimeoutMs } = view.policy;
  // A replica that restarted may have stopped long before the primary, unless both lost power.
  const mayBeOld =
    isRestartedReplica(view, replica) && (primary.failure?.kind !== "silent" || isKnownBehind(view, replica));
  return (
    (defersToPrimary(view, replica) ? waitForPrimaryMs : undefined) ??
    Math.min(busyTimeoutMs, mayBeOld ? Infinity : TIMING.restartMs)
  );
}

/** Why the operator must decide although the primary is back, as a phrase that follows "ADDR restarted". */
function objectionAfterRestart(view: ClusterView, primary: LiveServer, best: LiveServer): string | null {
  const { evidence } = view;
  const { status } = primary;
  const [own, bests] = [positionOf(view, status), positionOf(view, best.status)];
  const eligible = eligibleReplicas(view);
  // Writes since the restart hide how many keys the primary came back with.
  const hasOwnWrites =
    primary.wasFoundWritable && status.hasAof && own === null && status.keys > best.status.keys;
  if (hasOwnWrites && eligible.length > 0 && !best.status.isLinkUp)
    return `and accepted writes before it could be fenced, so it and ${best.addr} may each hold data that the other lacks`;
  if (eligible.length > 0) return null;
  const hasLostKeys = hasFewerKeys(view, status);
  const missing = view.servers
    .filter((server) => server.status?.isLoading !== false && !server.isForeign)
    .filter(
      ({ addr }) => hasLostKeys || evidence === undefined || evidence.replicas[addr]?.exclusion === null,
    );
  const hasAllWrites =
    own === null
      ? status.hasAof && (evidence === undefined ? status.keys > 0 : !hasLostKeys)
      : !hasRestarted(view, status) || own >= (evidence?.lastSeen?.offset ?? Infinity);
  if (missing.length > 0 && !hasAllWrites)
    return `and may have lost data that ${missing.map(({ addr }) => addr).join(" or ")} still holds`;
  // Without an AOF, a server that is empty and has no offset has loaded nothing that it held as the primary.
  const isComparable = own !== null || (status.keys === 0 && !status.hasAof);
  const isProvenNewer = isComparable && bests !== null && best.status.priority > 0;
  return best === primary || isProvenNewer
    ? null
    : `with less data than ${best.addr}, which is not eligible for automatic failover`;
}

/** Switches over from a primary that cannot save its data, or that was promoted only for its data. Null if it stays. */
export function planRelief(view: ClusterView, primary: LiveServer): FailoverAction | null {
  const { addr, isRejectingWrites, node } = primary;
  const isInterim = view.record?.isInterim === true;
  const isFailing = isRejectingWrites && node.overlay === null && view.wallMs >= view.cooldownUntilMs;
  const best = rankCandidates(
    view,
    view.mode === "auto" && (isInterim || isFailing) ? eligibleReplicas(view) : [],
  )
    .filter(({ status, attempts }) => status.isLinkUp && attempts.switchoverAtMs <= view.nowMs)
    .filter(({ status }) => status.replicationId === primary.status.replicationId)
    .find((server) => isFailing || !(isUnwanted(server) || isDoubtful(view, server)));
  if (best === undefined) return null;
  const cause: Cause = isFailing
    ? { reason: `${addr} rejected writes because it cannot save its data`, isForStall: true }
    : { reason: `${addr} was promoted only because it had the newest data` };
  return planSwitchover(view, addr, { addr: best.addr, by: BY_AUTO_FAILOVER, ...cause });
}

function planAutoPromotion(view: ClusterView, server: LiveServer, cause: Cause): FailoverAction {
  const { problem, retryAtMs } = server.attempts;
  const isInterim = server === view.primary ? view.record?.isInterim === true : isUnwanted(server);
  return view.nowMs < retryAtMs
    ? wait("backingOff", problem, retryAtMs)
    : planPromotion(view, {
        addr: server.addr,
        by: BY_AUTO_FAILOVER,
        ...cause,
        ...(isInterim && { isInterim }),
      });
}
