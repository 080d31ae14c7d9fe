/** Who succeeds a primary: a server with the newest data, and among those the one that makes the best primary. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { compareText } from "../../../../common/text/compare-text.js";
import { newestOf } from "../../safety/datasets.js";
import type { Dataset } from "../../safety/datasets.js";
import { isFlushed } from "../../safety/history.js";
import {
  defersToPrimary,
  hasWholeAof,
  ineligibility,
  isAtLeast,
  isKnownBehind,
  isProvenByLink,
  isUpToDate,
  lastWriteWallMs,
  shortfallOf,
} from "./candidates.js";
import { doubtAbout } from "../datasets/confirmed-writes.js";
import { isPromotable } from "../leases/lease-terms.js";
import { positionOf } from "../datasets/lineage.js";
import { hasProcessExited, isAgentLate } from "./primary-health.js";
import { offsetSeenAfter } from "../watches/sightings.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

type Standing = Dataset["standing"];

/** With `wait_for_primary`, the primary stopped last, and may have deleted half of its keys since its replicas stopped. */
const LAST_STOPPED_KEYS_FACTOR = 2;

/** The server that should be the primary, whether or not its data is recent enough for an automatic failover. */
export function successorOf(view: ClusterView): LiveServer | undefined {
  const contenders = view.servers.filter(isLive).filter((server) => isContender(view, server));
  const ranked = preferProven(view, rankCandidates(view, contenders));
  const [best] = ranked;
  if (best === undefined || !isUnwanted(best) || view.allowsInterim) return best;
  // Older coordinators cannot record that a primary must hand over, so an unwanted one would stay.
  return ranked.find((server) => !isUnwanted(server) && ineligibility(view, server) === null) ?? best;
}

function isContender(view: ClusterView, { status, isForeign }: LiveServer): boolean {
  if (status.isLoading || status.role === "other") return false;
  if (!isForeign || status.role === "replica") return true;
  // A node that was just added may have been detached before its first sync was recorded.
  return status.role === "fenced" && positionOf(view, status) !== null;
}

/** With `wait_replicas`, a proof outranks a guess, but does not make up for data that is older than the policy allows. */
function preferProven(view: ClusterView, ranked: readonly LiveServer[]): readonly LiveServer[] {
  const isProven = ({ addr }: LiveServer): boolean => doubtAbout(view, addr) === null;
  if (ranked[0] === undefined || isProven(ranked[0])) return ranked;
  const proven = ranked
    .filter(isProven)
    .filter((each) => each === view.primary || shortfallOf(view, each) === null);
  return proven.length > 0 ? proven : ranked;
}

/** Best first: by data, and then by fitness. A damaged replica follows all intact datasets that are recent enough. */
export function rankCandidates(view: ClusterView, servers: readonly LiveServer[]): readonly LiveServer[] {
  const ranked: LiveServer[] = [];
  const byFitness = fitnessOrder(view);
  let rest = servers.map((server) => ({ ...datasetOf(view, server), server }));
  while (rest.length > 0) {
    const sound = rest.filter(({ server, standing }) => !isDamaged(view, server) && standing !== "unknown");
    const hasDamaged = rest.some(({ server }) => isDamaged(view, server));
    const newest = newestOf(hasDamaged && sound.length > 0 ? sound : rest);
    ranked.push(...newest.map(({ server }) => server).toSorted(byFitness));
    rest = rest.filter((each) => !newest.includes(each));
  }
  return ranked;
}

/** Replicated writes have failed on the replica, so its offset counts writes that it lacks. */
export function isDamaged(view: ClusterView, server: LiveServer): boolean {
  return server.status.hasFailedWrites && server !== view.primary;
}

export function datasetOf(view: ClusterView, server: LiveServer): Dataset {
  const { offset, keys } = server.status;
  const position = comparablePosition(view, server);
  if (server !== view.primary)
    return { position, offset, keys, standing: replicaStanding(view, server, position) };
  const standing = primaryStanding(view, server, position);
  const hasStoppedLast = view.servers
    .filter(isLive)
    .some((each) => each !== server && defersToPrimary(view, each));
  const factor = hasStoppedLast && server.status.hasAof ? LAST_STOPPED_KEYS_FACTOR : 1;
  return { position, offset, keys: keys * factor, standing };
}

function comparablePosition(view: ClusterView, { addr, status }: LiveServer): number | null {
  const { evidence } = view;
  const position = positionOf(view, status);
  if (position !== null) return position;
  if (evidence !== undefined) return isProvenByLink(view, addr, status) ? status.offset : null;
  // Without a recorded history, offsets are still comparable, because they continue across promotions.
  const hasOffset = status.offset > 0 || (status.hasBacklog && status.role !== "primary");
  return hasOffset && !isFlushed(evidence, status) ? status.offset : null;
}

function primaryStanding(
  view: ClusterView,
  { status, agent }: LiveServer,
  position: number | null,
): Standing {
  const { evidence } = view;
  if (position !== null)
    return isAtLeast(position, evidence?.lastSeen?.settledOffset) ? "current" : "unknown";
  if (!hasWholeAof(view, status)) return "unknown";
  // An AOF survives a crash of the process whole, but not a power loss.
  const hasHostKeptRunning = evidence !== undefined && agent?.formerRunId === evidence.runId;
  return hasHostKeptRunning ? "current" : "close";
}

function replicaStanding(view: ClusterView, server: LiveServer, position: number | null): Standing {
  const shortfall = shortfallOf(view, server);
  if (shortfall !== null) {
    // No leader saw the end, but an agent did. The primary is fenced soon after it has lost a promotable replica.
    const wasInSync = view.evidence?.lastSeen === undefined && isAtLeast(position, offsetSeenAfter(view, 0));
    return wasInSync && !shortfall.isKnown && isPromotable(view, server.addr) ? "close" : "unknown";
  }
  if (position === null) return "close";
  if (!isKnownBehind(view, server)) return "current";
  const [lastWriteMs, behindSinceMs] = [
    lastWriteWallMs(view),
    view.evidence?.replicas[server.addr]?.behindSinceMs,
  ];
  if (lastWriteMs === null || behindSinceMs == null) return "recent";
  return lastWriteMs - behindSinceMs <= 2 * TIMING.secondMs ? "close" : "recent";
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
