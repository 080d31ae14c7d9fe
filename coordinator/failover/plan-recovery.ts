/** Which server becomes the primary when the committed one is lost, restarted or fenced. */
import { BY_AUTO_FAILOVER } from "../../common/model/failover.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import {
  canHoldLease,
  defersToPrimary,
  eligibleReplicas,
  hasFewerKeys,
  ineligibility,
  isKnownBehind,
  isUpToDate,
  rankCandidates,
  staleness,
  wasPromotedByUs,
} from "./candidates.js";
import { positionIn } from "./replication-history.js";
import { mayAcceptWrites, presumedDeadAtMs, yieldsTo } from "./old-primary.js";
import { planPromotion } from "./plan-promotion.js";
import {
  agentExpectedUntilMs,
  diagnose,
  hasRestarted,
  isAgentAbsent,
  isSeenServing,
  mayBeSlow,
} from "./primary-health.js";
import { waitForOperator } from "./problems.js";
import { nextRoleChangeMs } from "./role-changes.js";
import { isLive, wait } from "./view.js";
import type { FailoverAction, ClusterView, LiveServer, ServerView } from "./view.js";

/** After a power loss, the primary's host gets this long to boot before a restarted replica that was in sync takes over. */
const REBOOT_MS = 10_000;
/** The pause before a server whose absent agent has undone a promotion is promoted again. The agent may have died since. */
const REFENCED_MS = 15_000;

export function planRecovery(view: ClusterView, primary: ServerView): FailoverAction {
  // An operator has taken the primary out of service, for example to restart it.
  if (primary.node.overlay !== null && (!isLive(primary) || primary.status.isLoading))
    return wait("notManaged");
  if (!isLive(primary)) return planForSilentPrimary(view, primary);
  const { addr, status } = primary;
  if (status.isLoading) return planFailover(view, `${addr} restarted and is loading its data`);
  const action = planForResponsivePrimary(view, primary);
  // Until the decision is made, replicas must not copy what a restarted primary has loaded.
  const isUndecided = action.kind === "wait" || action.kind === "probeAgain";
  return isUndecided && status.role === "primary" && primary.attempts.retryAtMs <= view.nowMs
    ? { kind: "fence", addr }
    : action;
}

function planForSilentPrimary(view: ClusterView, primary: ServerView): FailoverAction {
  const diagnosis = diagnose(view, primary);
  if (diagnosis.kind === "failed") {
    if (mayAcceptWrites(view, primary) && view.nowMs >= presumedDeadAtMs(view, primary))
      return planFailover(view, `${primary.addr} vanished together with its agent, and is presumed dead`);
    return diagnosis.isForStall
      ? planStallFailover(view, diagnosis.reason)
      : planFailover(view, diagnosis.reason);
  }
  if (view.inProgress !== undefined && view.inProgress.to !== primary.addr) return planFailover(view, "");
  return planReattach(view, primary) ?? wait("primaryMayRespond", null, diagnosis.untilMs);
}

/** Returns a replica that was detached as a precaution to a primary that only the leader cannot reach. */
function planReattach(view: ClusterView, primary: ServerView): FailoverAction | null {
  const { evidence, nowMs } = view;
  if (view.withheldSinceMs !== null || mayBeSlow(view, primary) || !isSeenServing(view, primary)) return null;
  const detached = view.servers
    .filter(isLive)
    .filter(({ status }) => status.role === "fenced" && status.replicationId === evidence?.history[0]?.id)
    .filter(({ detachedSinceMs }) => (detachedSinceMs ?? Infinity) < primary.respondedMs)
    .find((server) => nowMs >= Math.max(server.attempts.retryAtMs, nextRoleChangeMs(view, server)));
  return detached === undefined ? null : { kind: "attach", addr: detached.addr, isConfirmed: false };
}

function planForResponsivePrimary(view: ClusterView, primary: LiveServer): FailoverAction {
  const { addr, status } = primary;
  const promoted = view.servers.find((server) => server !== primary && wasPromotedByUs(view, server));
  if (promoted !== undefined) return planAutoPromotion(view, promoted, "");
  if (mayBeSlow(view, primary)) return { kind: "probeAgain" };
  const isRefenced = isFencedByAbsentAgent(view, primary);
  const message = `${addr} is fenced, and its agent cannot reach the leader`;
  if (
    !canHoldLease(primary) ||
    (isRefenced && eligibleReplicas(view).some((each) => !isAgentAbsent(view, each)))
  )
    return planFailover(view, message);
  if (isRefenced)
    return wait("blocked", { message, hint: "Check the agent's connection on that host: duck-agent status" });
  if (hasRestarted(view, status) || status.role === "replica") return planAfterRestart(view, primary);
  const untilMs = Math.max(nextRoleChangeMs(view, primary), agentExpectedUntilMs(primary));
  if (view.nowMs < untilMs && view.inProgress === undefined)
    return wait(view.nowMs < agentExpectedUntilMs(primary) ? "awaitingAgent" : "backingOff", null, untilMs);
  return planAutoPromotion(view, primary, `${addr} was fenced, and no other node has accepted writes`);
}

/** A fence right after a promotion shows that an absent agent is alive, and would undo the next promotion too. */
function isFencedByAbsentAgent(view: ClusterView, primary: LiveServer): boolean {
  return (
    isAgentAbsent(view, primary) &&
    primary.status.role === "fenced" &&
    !hasRestarted(view, primary.status) &&
    view.nowMs - (primary.attempts.roleChanges?.atMs ?? -Infinity) < REFENCED_MS
  );
}

function planStallFailover(view: ClusterView, reason: string): FailoverAction {
  const { cooldownUntilMs, wallMs, inProgress } = view;
  if (inProgress === undefined && wallMs < cooldownUntilMs) {
    const until = formatUtcTime(cooldownUntilMs, wallMs);
    return waitForOperator(
      view,
      `${reason}. The previous primary stalled too, so failover waits until ${until}`,
    );
  }
  const action = planFailover(view, reason);
  return action.kind === "begin" ? { ...action, choice: { ...action.choice, isForStall: true } } : action;
}

/** The primary is unavailable: promote the best eligible replica, or leave the decision to the operator. */
function planFailover(view: ClusterView, reason: string): FailoverAction {
  const { primary, policy, nowMs } = view;
  if (view.servers.some((server) => server !== primary && mayYetQualify(view, server)))
    return { kind: "probeAgain" };
  const eligible = eligibleReplicas(view);
  const isSafe = (addr: string): boolean =>
    primary === undefined || !mayAcceptWrites(view, primary) || yieldsTo(view, primary, addr);
  const usable = eligible.filter(({ addr, attempts }) => attempts.retryAtMs <= nowMs && isSafe(addr));
  // As the primary, a replica that is out of service would get no traffic, and an absent agent may fence its server.
  // A restarted replica would delay the failover by `wait_for_primary`.
  const hasDrawback = (server: LiveServer): boolean =>
    server.isOutOfService ||
    (defersToPrimary(view, server) && !isUpToDate(view, server)) ||
    ((server.agent?.isStopping === true || isAgentAbsent(view, server)) && !wasPromotedByUs(view, server));
  const alternative =
    usable[0] !== undefined && hasDrawback(usable[0])
      ? usable.find((server) => !hasDrawback(server) && isUpToDate(view, server))
      : undefined;
  const best = alternative ?? usable[0] ?? eligible[0];
  if (best === undefined)
    return waitForOperator(view, `${reason}, and no replica is eligible for automatic failover`);
  // A primary that returns loses nothing, which is better than promoting a replica that lacks writes.
  const isHostLost = primary?.failure?.kind === "silent" && !isKnownBehind(view, best);
  const waitMs =
    (defersToPrimary(view, best) ? policy.waitForPrimaryMs : undefined) ??
    Math.min(policy.busyTimeoutMs, isHostLost ? REBOOT_MS : Infinity);
  const untilMs = (primary?.respondedMs ?? 0) + waitMs;
  if (!isUpToDate(view, best) && (nowMs < untilMs || primary?.status?.isLoading === true)) {
    const until =
      primary?.status?.isLoading === true
        ? ""
        : ` until ${formatUtcTime(view.wallMs + untilMs - nowMs, view.wallMs)}`;
    return waitForOperator(
      view,
      `${reason}. ${best.addr} may lack writes, so failover waits for the primary${until}`,
    );
  }
  return planAutoPromotion(view, best, reason);
}

/** The primary responds, but may have lost data. The newest data wins; if unclear, the primary stays. */
function planAfterRestart(view: ClusterView, primary: LiveServer): FailoverAction {
  const { addr, status } = primary;
  const event = hasRestarted(view, status) ? `${addr} restarted` : `${addr} was reconfigured as a replica`;
  const others = view.servers.filter(
    (server) => server !== primary && !(server.isForeign && server.status?.role !== "replica"),
  );
  if (others.some((server) => mayBeSlow(view, server))) return { kind: "probeAgain" };
  const newer = rankCandidates(
    view,
    others.filter(isLive).filter((server) => hasNewerData(view, server, primary)),
  );
  const upToDate = eligibleReplicas(view).find((server) => isUpToDate(view, server));
  if (upToDate !== undefined && newer.includes(upToDate))
    return planAutoPromotion(view, upToDate, `${event}, and may hold less data than ${upToDate.addr}`);
  // Writes since the restart hide how many keys the primary came back with.
  if (
    upToDate !== undefined &&
    primary.wasFoundWritable &&
    !upToDate.status.isLinkUp &&
    status.keys > upToDate.status.keys &&
    !areComparable(view, upToDate, primary)
  )
    return waitForOperator(
      view,
      `${event} and accepted writes before it could be fenced, so it and ${upToDate.addr} may each hold data that the other lacks`,
    );
  // Unless an up-to-date replica is reachable, any unreachable server may hold the newest writes.
  const hasLostKeys = hasFewerKeys(view, status);
  const unavailable = others.filter(
    (server) =>
      (server.status === null || server.status.isLoading) &&
      (hasLostKeys || view.evidence === undefined || view.evidence.replicas[server.addr]?.exclusion === null),
  );
  if (upToDate === undefined && unavailable.length > 0 && !isIntact(view, primary)) {
    const names = unavailable.map((server) => server.addr).join(" or ");
    return waitForOperator(view, `${event} and may have lost data that ${names} still holds`);
  }
  const [best] = newer;
  if (best === undefined)
    return planAutoPromotion(view, primary, `${event}, and no replica holds newer data`);
  const reason = `${event} with less data than ${best.addr}`;
  const isProvenNewer = areComparable(view, best, primary) && best.status.priority > 0 && canHoldLease(best);
  return isProvenNewer || ineligibility(view, best) === null
    ? planAutoPromotion(view, best, reason)
    : waitForOperator(view, `${reason}, which is not eligible for automatic failover`);
}

function hasNewerData(view: ClusterView, server: LiveServer, primary: LiveServer): boolean {
  // A server that starts as a primary takes a new ID, so a replica with that ID has synced since the restart.
  const isCopy =
    primary.status.role === "primary" && server.status.replicationId === primary.status.replicationId;
  if (server.status.isLoading || isCopy) return false;
  const history = view.evidence?.history ?? [];
  if (areComparable(view, server, primary))
    return (positionIn(history, server.status) ?? 0) > (positionIn(history, primary.status) ?? 0);
  const isRecent = staleness(view, server.addr, server.status) === null;
  // Without an AOF the primary has loaded a snapshot of unknown age, or nothing.
  if (isRecent && !primary.status.hasAof && server.status.keys > 0) return true;
  // A stale replica has more keys than a primary on which keys were deleted.
  const isIntactAof =
    primary.status.hasAof && view.evidence !== undefined && !hasFewerKeys(view, primary.status);
  // The primary may have deleted keys after the replica stopped. Only a large shortfall suggests a damaged volume.
  const isSimilarAof = primary.status.hasAof && 2 * primary.status.keys >= server.status.keys;
  if (isSimilarAof && defersToPrimary(view, server)) return false;
  const isPlausible = !isIntactAof || (isRecent && !isKnownBehind(view, server));
  return isPlausible && server.status.keys > primary.status.keys;
}

function areComparable({ evidence }: ClusterView, ...servers: readonly LiveServer[]): boolean {
  return servers.every(({ status }) => positionIn(evidence?.history ?? [], status) !== null);
}

/** Whether a restarted primary still has all the data that the leader last saw on it. */
function isIntact(view: ClusterView, { status }: LiveServer): boolean {
  const position = positionIn(view.evidence?.history ?? [], status);
  if (!hasRestarted(view, status) && position !== null) return true;
  if (position === null)
    return status.hasAof && (view.evidence === undefined ? status.keys > 0 : !hasFewerKeys(view, status));
  return position >= (view.evidence?.lastSeen?.offset ?? Infinity);
}

/** Switches over from a primary that rejects writes because it cannot persist. Null if not applicable. */
export function planRejectingPrimary(view: ClusterView, primary: LiveServer): FailoverAction | null {
  if (view.mode !== "auto" || !primary.isRejectingWrites || primary.node.overlay !== null) return null;
  const best = eligibleReplicas(view).find(
    ({ status, attempts }) => status.isLinkUp && attempts.switchoverAtMs <= view.nowMs,
  );
  if (best === undefined || view.wallMs < view.cooldownUntilMs) return null;
  const reason = `${primary.addr} rejected writes because it cannot save its data`;
  return {
    kind: "switchover",
    from: primary.addr,
    choice: { addr: best.addr, by: BY_AUTO_FAILOVER, reason, isForStall: true },
  };
}

function planAutoPromotion(view: ClusterView, server: ServerView, reason: string): FailoverAction {
  const { nowMs } = view;
  const { problem, retryAtMs } = server.attempts;
  if (nowMs < retryAtMs) return wait("backingOff", problem, retryAtMs);
  return planPromotion(view, { addr: server.addr, by: BY_AUTO_FAILOVER, reason });
}

/** A replica that is only slow may turn out to be the best one. */
function mayYetQualify(view: ClusterView, server: ServerView): boolean {
  const exclusion = view.evidence?.replicas[server.addr]?.exclusion ?? null;
  return (exclusion === null || exclusion === "syncing") && mayBeSlow(view, server);
}
