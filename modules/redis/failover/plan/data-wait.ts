/** How long a failover waits for servers that may hold newer data than the best one that responds. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { candidatesOf, wasChosen } from "./candidates.js";
import type { PrimaryCandidate } from "./candidates.js";
import { positionOf } from "../datasets/lineage.js";
import { hasFreshReport, hasRestarted } from "./primary-health.js";
import { isLive } from "../view.js";
import type { ClusterView, ServerView } from "../view.js";

export type DataWait = {
  /** The servers that are worth the wait. */
  readonly missing: readonly ServerView[];
  /** Infinity if the user's settings forbid the loss. */
  readonly untilMs: number;
};

/**
 * Whether no choice is made yet, because a server cannot show its data. It gets `down_after`, because it may be the only
 * one that has confirmed the last writes. A record that it was behind is no proof: it may have caught up since.
 */
export function isAwaited(view: ClusterView, primary: ServerView, server: ServerView): boolean {
  const { policy, nowMs } = view;
  if (server === primary || !isMember(server)) return false;
  if (server.status?.isLoading === true)
    return nowMs - (primary.writableMs ?? -Infinity) < policy.downAfterMs;
  if (isLive(server)) return false;
  const limit = positionLimitOf(view, server);
  const isOvertaken = view.servers
    .filter(isLive)
    .some((each) => (positionOf(view, each.status) ?? -1) >= limit);
  // Each response of a server with a flapping link would prolong the wait.
  const sinceMs = Math.min(server.probedMs, lostMs(view, primary) + TIMING.dataWaitMs - policy.downAfterMs);
  return !isOvertaken && nowMs - sinceMs < policy.downAfterMs;
}

/** The highest position that a missing server can have. */
function positionLimitOf({ evidence }: ClusterView, { addr, failure, attempts }: ServerView): number {
  const entry = evidence?.replicas[addr];
  // A missing entry is no proof, because an attach may be recorded only afterwards.
  if (entry === undefined)
    return attempts.isLeftBehind === true ? (evidence?.history[1]?.endOffset ?? -1) : Infinity;
  // It had exited before the primary's last known write.
  const hadExited = failure?.kind === "refused" && entry.behindSinceMs !== null;
  return hadExited ? (evidence?.lastSeen?.offset ?? Infinity) : Infinity;
}

/** Null if `best` can be promoted without giving up data that a missing server may hold. The rules are in order. */
export function dataWaitFor(view: ClusterView, primary: ServerView, best: PrimaryCandidate): DataWait | null {
  const { policy, nowMs, evidence } = view;
  const { shortfall } = best;
  const eligible = candidatesOf(view).filter(({ isEligible }) => isEligible);
  const missing = view.servers
    .filter((server) => isMember(server) && server.status?.isLoading !== false)
    .filter(
      (server) =>
        server === primary ||
        shortfall?.isKnown === true ||
        evidence?.outdated?.includes(server.addr) !== true,
    );
  // A host that has just returned is about to start its server.
  const startsMs = missing
    .filter((server) => hasFreshReport(view, server))
    .map(({ agent }) => (agent?.returnedMs ?? -Infinity) + policy.downAfterMs);
  const waitFor = (waitMs: number, sinceMs = lostMs(view, primary)): DataWait => ({
    missing,
    untilMs: Math.max(sinceMs + waitMs, ...startsMs),
  });

  if (missing.length === 0) return null;
  if (!missing.includes(primary) && (shortfall === null || eligible.length > 0)) return null;
  // No eligible replica has newer data than `best`, so each of them vouches for it.
  if (eligible.length > 0) {
    const witnesses = shortfall === null ? [best, ...eligible] : eligible;
    // A primary that has run in isolation has had its time to return.
    if (primary.isolation !== undefined || witnesses.some(({ isUpToDate }) => isUpToDate)) return null;
    return waitFor(Math.min(...witnesses.map((server) => patienceMs(view, primary, server))));
  }
  if (view.servers.every((server) => missing.includes(server) || !mayBePrimary(server)))
    return waitFor(Infinity);
  if (policy.acceptDataLoss === true) return waitFor(policy.waitForPrimaryMs ?? shortWaitMs(view));
  if (shortfall?.isKnown === true) return waitFor(Infinity);
  // An earlier leader has waited already.
  if (wasChosen(view, best.server)) return null;
  // Hosts that have lost power together do not return together. The first usable server starts the wait.
  const uptimesMs = candidatesOf(view)
    .filter((each) => each === best || (each.shortfall?.isKnown !== true && mayBePrimary(each.server)))
    .map(({ server }) => server.status.uptimeMs);
  const sinceMs = Math.max(lostMs(view, primary), nowMs - Math.max(...uptimesMs));
  return waitFor(policy.waitForPrimaryMs ?? longWaitMs(view), sinceMs);
}

/** How long the primary's return is awaited before an eligible replica that may lack writes replaces it. */
function patienceMs(view: ClusterView, primary: ServerView, replica: PrimaryCandidate): number {
  if (!replica.isRestartedReplica) return shortWaitMs(view);
  if (replica.defersToPrimary) return view.policy.waitForPrimaryMs as number;
  // Otherwise, the replica may have stopped long before the primary.
  const haveBothLostPower = primary.failure?.kind === "silent" && !replica.isKnownBehind;
  return haveBothLostPower ? shortWaitMs(view) : longWaitMs(view);
}

function shortWaitMs({ policy }: ClusterView): number {
  return Math.min(policy.busyTimeoutMs, TIMING.restartMs);
}

function longWaitMs({ policy }: ClusterView): number {
  return Math.min(policy.busyTimeoutMs, TIMING.dataWaitMs);
}

/** When the primary last worked, as far as this coordinator has watched it or its restart shows. */
function lostMs(view: ClusterView, primary: ServerView): number {
  const { respondedMs, writableMs, watchedMs, isolation, status } = primary;
  const restartedMs = status !== null && hasRestarted(view, status) ? view.nowMs - status.uptimeMs : Infinity;
  return Math.min(respondedMs, writableMs ?? watchedMs, isolation?.sinceMs ?? Infinity, restartedMs);
}

function mayBePrimary({ status, isForeign }: ServerView): boolean {
  return status !== null && status.priority > 0 && !isForeign;
}

function isMember({ isForeign, failure }: ServerView): boolean {
  return !isForeign && failure?.kind !== "duplicate";
}
