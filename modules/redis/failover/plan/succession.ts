/** Who succeeds a primary: a server with the newest data, and among those the one that makes the best primary. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { compareText } from "../../../../common/text/compare-text.js";
import { newestOf } from "../../safety/datasets.js";
import type { Dataset } from "../../safety/datasets.js";
import { isFlushed } from "../../safety/history.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import {
  defersToPrimary,
  hasFewerKeys,
  ineligibility,
  isKnownBehind,
  isProvenByLink,
  isUpToDate,
  lastWriteWallMs,
  staleness,
} from "./candidates.js";
import { doubtAbout } from "../datasets/confirmed-writes.js";
import { isPromotable } from "../leases/lease-terms.js";
import { awaitsWitness, positionOf } from "../datasets/lineage.js";
import { hasProcessExited, isAgentLate } from "./primary-health.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer, ServerView } from "../view.js";

/** The server that should be the primary, whether or not its data is recent enough for an automatic failover. */
export function successorOf(view: ClusterView): LiveServer | undefined {
  // A node that was just added may have been detached before its first sync was recorded.
  const isRelated = (status: ServerStatus): boolean =>
    status.role === "replica" || (status.role === "fenced" && positionOf(view, status) !== null);
  const contenders = view.servers
    .filter(isLive)
    .filter(
      ({ status, isForeign }) =>
        !status.isLoading && status.role !== "other" && (!isForeign || isRelated(status)),
    );
  const byData = rankCandidates(view, contenders);
  // A proof outranks a guess, but does not make up for data that is older than the policy allows.
  const proven = byData
    .filter(({ addr }) => doubtAbout(view, addr) === null)
    .filter(
      (each) =>
        each === byData[0] || each === view.primary || staleness(view, each.addr, each.status) === null,
    );
  const ranked = proven.length > 0 && proven[0] !== byData[0] ? proven : byData;
  const isWanted = (server: LiveServer): boolean =>
    !isUnwanted(server) && ineligibility(view, server) === null;
  // Older coordinators cannot record that a primary must hand over, so an unwanted one would stay.
  return ranked[0] !== undefined && isUnwanted(ranked[0]) && !view.allowsInterim
    ? (ranked.find(isWanted) ?? ranked[0])
    : ranked[0];
}

/** Best first: by data, and then by fitness. */
export function rankCandidates(view: ClusterView, servers: readonly LiveServer[]): readonly LiveServer[] {
  const ranked: LiveServer[] = [];
  const byFitness = fitnessOrder(view);
  let rest = servers.map((server) => ({ ...datasetOf(view, server), server }));
  while (rest.length > 0) {
    const newest = newestOf(rest);
    ranked.push(...newest.map(({ server }) => server).toSorted(byFitness));
    rest = rest.filter((each) => !newest.includes(each));
  }
  return ranked;
}

export function datasetOf(view: ClusterView, server: LiveServer): Dataset {
  const { evidence, primary } = view;
  const { addr, status } = server;
  // Without a recorded history, offsets are still comparable, because they continue across promotions.
  const hasOffset =
    evidence === undefined
      ? (status.offset > 0 || (status.hasBacklog && status.role !== "primary")) &&
        !isFlushed(evidence, status)
      : isProvenByLink(view, addr, status);
  const position = positionOf(view, status) ?? (hasOffset ? status.offset : null);
  const dataset = { position, offset: status.offset, keys: status.keys };
  if (server !== primary) {
    const standing = position === null ? "close" : standingOfPosition(view, server);
    return { ...dataset, standing: staleness(view, addr, status) === null ? standing : "unknown" };
  }
  if (position !== null && position >= (evidence?.lastSeen?.settledOffset ?? Infinity))
    return { ...dataset, standing: "current" };
  // With `wait_for_primary` it stopped last, and may have deleted keys by then. Only a large shortfall shows damage.
  const stoppedLast = view.servers
    .filter(isLive)
    .some((each) => each !== server && defersToPrimary(view, each));
  const keys = status.keys * (stoppedLast && status.hasAof ? 2 : 1);
  const isReloaded = position === null && status.hasAof && !hasFewerKeys(view, { ...status, keys });
  // An AOF survives a crash of the process whole.
  const isWhole = server.agent?.formerRunId === (evidence?.runId ?? "");
  return { ...dataset, keys, standing: !isReloaded ? "unknown" : isWhole ? "current" : "close" };
}

function standingOfPosition(view: ClusterView, server: LiveServer): Dataset["standing"] {
  const behindMs =
    (lastWriteWallMs(view) ?? Infinity) - (view.evidence?.replicas[server.addr]?.behindSinceMs ?? -Infinity);
  return !isKnownBehind(view, server) ? "current" : behindMs <= 2 * TIMING.secondMs ? "close" : "recent";
}

/** As the primary, the server would get no traffic, or would have it against the operator's wish. */
export function isUnwanted({ status, isOutOfService }: LiveServer): boolean {
  return isOutOfService || status.priority === 0;
}

/** The server is about to stop, or its agent may fence it after a promotion. */
export function isDoubtful(view: ClusterView, server: LiveServer): boolean {
  return server.agent?.isStopping === true || isAgentLate(view, server);
}

function fitnessOrder(view: ClusterView): (left: LiveServer, right: LiveServer) => number {
  const zone = view.primary?.agent?.zone ?? "";
  const mayPrimaryRun = view.primary !== undefined && !hasProcessExited(view, view.primary);
  const merits = (server: LiveServer): readonly number[] =>
    [
      server.attempts.retryAtMs <= view.nowMs,
      server.addr === view.inProgress?.to,
      server === view.primary,
      server.status.priority > 0,
      !server.isOutOfService,
      mayPrimaryRun && isPromotable(view, server.addr),
      !isDoubtful(view, server),
      isUpToDate(view, server),
      -server.status.priority,
      zone !== "" && server.agent?.zone === zone,
    ].map(Number);
  return (left, right) => {
    const [ours, theirs] = [merits(left), merits(right)];
    const difference = ours.map((value, at) => (theirs[at] ?? 0) - value).find((each) => each !== 0);
    return difference ?? compareText(left.addr, right.addr);
  };
}

/**
 * Whether the succession waits for a server that cannot show its data. It gets `down_after`, because it may be the only
 * one that has confirmed the last writes. A record that it was behind is no proof: it may have caught up since.
 */
export function isAwaited(view: ClusterView, server: ServerView): boolean {
  const { primary, policy, nowMs } = view;
  const { status, failure } = server;
  if (server === primary || server.isForeign || failure?.kind === "duplicate") return false;
  if (status?.isLoading === true) return nowMs - (primary?.writableMs ?? -Infinity) < policy.downAfterMs;
  if (status !== null) return awaitsWitness(view, server);
  const limit = positionLimitOf(view, server);
  const isOvertaken = view.servers
    .filter(isLive)
    .some((each) => (positionOf(view, each.status) ?? -1) >= limit);
  return !isOvertaken && nowMs - Math.min(server.respondedMs, server.probedMs) < policy.downAfterMs;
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
