/** The facts about each server that responds, as a possible primary. They are derived once per view, for all rules. Pure. */
import { memoizeByObject } from "../../../../common/memoize.js";
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { hasLoadedAof } from "../../../../common/redis/status.js";
import type { Dataset } from "../../safety/datasets.js";
import { hasEpoch, hasUnrecordedPromotion, isFlushed } from "../../safety/history.js";
import { positionOf } from "../datasets/lineage.js";
import { isPromotable } from "../leases/lease-terms.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer, ServerView } from "../view.js";
import { offsetSeenAfter } from "../watches/sightings.js";
import { hasRestarted, isAgentLate } from "./primary-health.js";
import {
  hasWholeAof,
  isAtLeast,
  isKnownBehind,
  isProvenByLink,
  lastWriteWallMs,
  shortfallOf,
} from "./shortfall.js";
import type { Shortfall } from "./shortfall.js";

export type PrimaryCandidate = Dataset & {
  readonly addr: string;
  readonly server: LiveServer;
  /** Null if its dataset is recent enough. */
  readonly shortfall: Shortfall | null;
  /** Why it cannot replace the primary without a wait for better data, as a phrase that follows its address. */
  readonly ineligibility: string | null;
  /** It is a replica whose `ineligibility` is null. */
  readonly isEligible: boolean;
  /** It lacks writes that the leader saw, or was disconnected when the primary accepted its last ones. */
  readonly isKnownBehind: boolean;
  /** If it is eligible, it lacks at most the writes that were in flight when the primary was lost. */
  readonly isUpToDate: boolean;
  /** It has restarted, and has not been connected to a primary since. */
  readonly isRestartedReplica: boolean;
  /** With `wait_for_primary`, a replica that has restarted is assumed to have stopped before its primary did. */
  readonly defersToPrimary: boolean;
  /** Replicated writes have failed on the replica, so its offset counts writes that it lacks. */
  readonly isDamaged: boolean;
  /** As the primary, it would get no traffic, or would have it against the operator's wish. */
  readonly isUnwanted: boolean;
  /** It is about to stop, or its agent may fence it after a promotion. */
  readonly isDoubtful: boolean;
};

type Standing = Dataset["standing"];

/** With `wait_for_primary`, the primary stopped last, and may have deleted half of its keys since its replicas stopped. */
const LAST_STOPPED_KEYS_FACTOR = 2;

export const candidatesOf = memoizeByObject((view: ClusterView): readonly PrimaryCandidate[] =>
  view.servers.filter(isLive).map((server) => factsOf(view, server)),
);

export function candidateOf(view: ClusterView, server: LiveServer): PrimaryCandidate {
  return candidatesOf(view).find((each) => each.server === server) ?? factsOf(view, server);
}

export function ineligibility(view: ClusterView, server: ServerView): string | null {
  if (isLive(server)) return candidateOf(view, server).ineligibility;
  return server.failure?.kind === "rejected" ? "rejects the leader's requests" : "does not respond";
}

/** Whether the target of the failover in progress is already promoted. It may have accepted writes since. */
export function wasPromotedByUs(
  { inProgress, evidence }: ClusterView,
  { addr, status }: ServerView,
): boolean {
  if (inProgress?.to !== addr || status === null || status.role === "replica") return false;
  const history = evidence?.history ?? [];
  if (!hasUnrecordedPromotion(history, status)) return false;
  return (
    hasEpoch(history, status.previous?.id) ||
    evidence?.replicas[addr]?.runId === status.runId ||
    evidence === undefined
  );
}

/** Whether the failover in progress has chosen this process. After a restart, it may have other data. */
export function wasChosen({ inProgress, wallMs }: ClusterView, { addr, status }: LiveServer): boolean {
  return inProgress?.to === addr && status.uptimeMs >= wallMs - inProgress.beganAtMs;
}

function factsOf(view: ClusterView, server: LiveServer): PrimaryCandidate {
  const { addr, status } = server;
  const isPrimary = server === view.primary;
  const position = comparablePosition(view, server);
  const shortfall = shortfallOf(view, server);
  const objection = objectionTo(view, server, shortfall);
  const data = { server, position, shortfall, isKnownBehind: isKnownBehind(view, server) };
  const isRestarted = isRestartedReplica(view, server);
  const hasStoppedLast =
    isPrimary && view.servers.filter(isLive).some((each) => each !== server && defersToPrimary(view, each));
  return {
    ...data,
    addr,
    offset: status.offset,
    keys: hasStoppedLast && status.hasAof ? status.keys * LAST_STOPPED_KEYS_FACTOR : recentKeys(view, server),
    standing: isPrimary ? primaryStanding(view, server, position) : replicaStanding(view, data),
    ineligibility: objection,
    isEligible: !isPrimary && objection === null,
    isUpToDate: wasChosen(view, server) || (!isRestarted && !data.isKnownBehind),
    isRestartedReplica: isRestarted,
    defersToPrimary: defersToPrimary(view, server),
    isDamaged: status.hasFailedWrites && !isPrimary,
    isUnwanted: server.isOutOfService || status.priority === 0,
    isDoubtful: server.agent?.isStopping === true || isAgentLate(view, server),
  };
}

/** Against the primary's AOF, the keys that an outdated replica has beyond the primary's last count show its age. */
function recentKeys({ evidence, primary }: ClusterView, { addr, status: { keys } }: LiveServer): number {
  const hasPrimaryAof = isLive(primary) && addr !== primary.addr && hasLoadedAof(primary.status);
  if (evidence?.lastSeen === undefined || !hasPrimaryAof) return keys;
  const surplus = evidence.replicas[addr]?.exclusion === null ? 0 : keys - evidence.keys;
  return surplus > 0 ? Math.max(1, evidence.keys - surplus) : keys;
}

function objectionTo(view: ClusterView, server: LiveServer, shortfall: Shortfall | null): string | null {
  const { role, isLoading, priority } = server.status;
  if (role === "other") return "is not a standalone Redis server";
  if (isLoading) return "is loading its data";
  if (priority === 0) return "has replica-priority 0";
  return wasPromotedByUs(view, server) ? null : (shortfall?.text ?? null);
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
  const hasLastWrites = !hasRestarted(view, status) || isAtLeast(position, evidence?.lastSeen?.settledOffset);
  if (position !== null) return hasLastWrites ? "current" : "unknown";
  if (!hasWholeAof(view, status)) return "unknown";
  // An AOF survives a crash of the process whole, but not a power loss.
  const hasHostKeptRunning = evidence !== undefined && agent?.formerRunId === evidence.runId;
  return hasHostKeptRunning ? "current" : "close";
}

function replicaStanding(
  view: ClusterView,
  replica: Pick<PrimaryCandidate, "server" | "position" | "shortfall" | "isKnownBehind">,
): Standing {
  const { server, position, shortfall } = replica;
  if (shortfall !== null) {
    // No leader saw the end, but an agent did. The primary is fenced soon after it has lost a promotable replica.
    const wasInSync = view.evidence?.lastSeen === undefined && isAtLeast(position, offsetSeenAfter(view, 0));
    return wasInSync && !shortfall.isKnown && isPromotable(view, server.addr) ? "close" : "unknown";
  }
  if (position === null) return "close";
  if (!replica.isKnownBehind) return "current";
  const lastWriteMs = lastWriteWallMs(view);
  const behindSinceMs = view.evidence?.replicas[server.addr]?.behindSinceMs;
  if (lastWriteMs === null || behindSinceMs == null) return "recent";
  return lastWriteMs - behindSinceMs <= 2 * TIMING.secondMs ? "close" : "recent";
}

function defersToPrimary(view: ClusterView, server: LiveServer): boolean {
  return view.policy.waitForPrimaryMs !== undefined && isRestartedReplica(view, server);
}

function isRestartedReplica(
  { evidence, record, wallMs }: ClusterView,
  { addr, status }: LiveServer,
): boolean {
  // A former primary has had no link either.
  if (addr === record?.replaced && status.hasBacklog && status.uptimeMs > wallMs - record.beganAtMs)
    return false;
  return status.linkDownMs === null && evidence?.replicas[addr]?.runId !== status.runId;
}
