/** What each server's dataset may lack, given the `ReplicationEvidence`. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { formatDuration } from "../../../../common/text/duration.js";
import { NO_BACKLOG_ID, isFlushed } from "../../safety/history.js";
import { hasLoadedAof } from "../../../../common/redis/status.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { provesWrites } from "../datasets/data-loss.js";
import { hasCurrentId, positionOf } from "../datasets/lineage.js";
import { hasRestarted } from "./primary-health.js";
import { offsetSeenAfter } from "../watches/sightings.js";
import type { ClusterView, LiveServer, ServerView } from "../view.js";

/** Why a dataset may be older than the policy allows. */
export type Shortfall = {
  /** A phrase that follows the server's address. */
  readonly text: string;
  /** The dataset is certainly empty or too old. Otherwise, nothing shows how recent it is. */
  readonly isKnown: boolean;
};

type Holder = Pick<LiveServer, "addr" | "status"> & { readonly position: number | null };

const known = (text: string): Shortfall => ({ text, isKnown: true });
const unknown = (text: string): Shortfall => ({ text, isKnown: false });

/** Some keys expire or are deleted between the last observation and a crash. */
const KEYS_TOLERANCE = 0.9;

/** Null if the dataset is recent enough. */
export function shortfallOf(view: ClusterView, server: LiveServer): Shortfall | null {
  return server === view.primary ? primaryShortfall(view, server) : replicaShortfall(view, server);
}

/** For a primary that is back after a restart or a demotion. */
function primaryShortfall(view: ClusterView, { status }: LiveServer): Shortfall | null {
  const position = positionOf(view, status);
  if (position === null && isEmptied(view, status)) return known("is empty");
  if (position === null) return hasWholeAof(view, status) ? null : unknown("may have lost data");
  if (!hasRestarted(view, status) || isAtLeast(position, view.evidence?.lastSeen?.offset)) return null;
  return snapshotShortfall(view, status, position);
}

/** The rules are in order: proofs first, then what the leader has recorded. */
export function replicaShortfall(view: ClusterView, server: LiveServer): Shortfall | null {
  const { addr, status } = server;
  if (isFlushed(view.evidence, status))
    return known("is empty, probably after a full sync that did not complete");
  const position = positionOf(view, status);
  // A position is a proof, whatever the leader thought of the replica before.
  if (wasConnected(view, status) && isAtLeast(position, requiredPosition(view, status))) return null;
  const unobserved = unobservedShortfall(view, server, position);
  if (isProvenByLink(view, addr, status)) return unobserved;
  const holder = { addr, status, position };
  const shortfall = shortfallAtRejection(view, holder, recordedShortfall(view, holder)) ?? unobserved;
  if (shortfall === null) return null;
  if (mayBeRecent(view, holder)) return unknown(shortfall.text);
  return isProvenTooOld(view, holder) ? known(shortfall.text) : shortfall;
}

/** The replica may lack writes from a time in which no leader observed the primary. */
function unobservedShortfall(
  view: ClusterView,
  server: LiveServer,
  position: number | null,
): Shortfall | null {
  if (wasUnwatched(view, server.addr) && !server.status.isLinkUp)
    return unknown("was not watched when the primary was last seen");
  return lacksWrites(position, undatedOffset(view, server.addr)) && isKnownBehind(view, server)
    ? unknown("lacks writes of unknown age")
    : null;
}

/** The writes up to this offset precede what a leader has sampled, so a replica may have lacked them for longer than `max_lag`. */
function undatedOffset(view: ClusterView, addr: string): number {
  const { lastSeen, replicas, history } = view.evidence ?? {};
  const behindSinceMs = replicas?.[addr]?.behindSinceMs ?? Infinity;
  if (lastSeen !== undefined) {
    // The leader suspects an isolation within `absentMs`, and until then samples writes that no replica can receive.
    const fellBehindInIsolation =
      view.primary?.isolation !== undefined && lastSeen.atMs - behindSinceMs < TIMING.absentMs;
    return fellBehindInIsolation ? 0 : (lastSeen.firstOffset ?? 0);
  }
  const behindMs = (lastWriteWallMs(view) ?? 0) - behindSinceMs;
  return behindMs > view.policy.maxLagMs ? (history?.[1]?.endOffset ?? 0) : 0;
}

/** An offset also counts the pings of an idle primary. False if the position is unknown. */
function lacksWrites(position: number | null, offset: number): boolean {
  return position !== null && position < offset && provesWrites(offset - position);
}

/** If a leader saw the primary's end, `lastSeen` is the better measure, because it allows for stalls. */
function isProvenTooOld(view: ClusterView, { addr, status, position }: Holder): boolean {
  const { outdated, overdueOffset = 0, lastSeen } = view.evidence ?? {};
  if (outdated?.includes(addr) === true) return true;
  if (position === null) return isEmptied(view, status);
  return lastSeen === undefined && hasCurrentId(view, status) && lacksWrites(position, overdueOffset);
}

/**
 * The leader also excludes a replica that it cannot see, or that is away from an idle primary. Such a replica has every
 * write that is known to be overdue. If no leader saw the end, its link must not show a long absence.
 */
function mayBeRecent(view: ClusterView, { addr, status, position }: Holder): boolean {
  const { overdueOffset, lastSeen, replicas, outdated } = view.evidence ?? {};
  if (overdueOffset === undefined || replicas?.[addr]?.isSlow === true || !hasCurrentId(view, status))
    return false;
  const firstOffset = Math.min(lastSeen?.firstOffset ?? 0, lastSeen?.settledOffset ?? 0);
  const offset = Math.max(overdueOffset, lastSeen?.requiredOffset ?? firstOffset);
  // The offset is not committed again once a replica is outdated, so even a small gap may stand for any number of writes.
  const isBehind =
    outdated?.includes(addr) === true ? !isAtLeast(position, offset) : lacksWrites(position, offset);
  return position !== null && !isBehind && (lastSeen !== undefined || wasConnected(view, status));
}

function recordedShortfall(view: ClusterView, { addr, status, position }: Holder): Shortfall | null {
  const { evidence, policy } = view;
  if (evidence === undefined) return unknown("was not seen in sync with the primary");
  const entry = evidence.replicas[addr];
  const disconnected = known(
    `was disconnected for more than ${formatDuration(policy.maxDisconnectMs)} (max_disconnect)`,
  );
  if (entry === undefined || entry.exclusion === "syncing")
    return unknown("has not completed a sync from the primary");
  if (entry.exclusion === "lagging")
    return known(`lagged by more than ${formatDuration(policy.maxLagMs)} (max_lag)`);
  if (entry.exclusion === "disconnected") return disconnected;
  const isSameProcess = status.runId === entry.runId;
  if (position === null && (isSameProcess || status.linkDownMs !== null))
    return status.role === "replica" && status.source !== view.primary?.addr
      ? known(`replicates from ${status.source}`)
      : known("has copied a dataset that is not the primary's");
  if (isSameProcess) return wasConnected(view, status) ? null : disconnected;
  // The process has had no link, so the primary must have stopped before its start. Redis rounds its uptime.
  const overlapMs = status.uptimeMs - (view.nowMs - (view.primary?.writableMs ?? -Infinity));
  const wasInSync =
    entry.exclusion === null && entry.behindSinceMs === null && overlapMs <= 2 * TIMING.secondMs;
  // An RDB file may be hours old, so its offset is checked. An AOF has none, but is written continuously.
  if (position !== null)
    return wasInSync && isAtLeast(position, evidence.lastSeen?.settledOffset || undefined)
      ? null
      : snapshotShortfall(view, status, position);
  if (!wasInSync) return unknown("restarted, and did not catch up before the primary was lost");
  return hasWholeAof(view, status) ? null : unknown("restarted, and may have lost data");
}

/** With `min-replicas-to-write`, a primary rejects writes soon after it has lost its replicas, which then miss no more. */
function shortfallAtRejection(
  view: ClusterView,
  { addr, status, position }: Holder,
  recorded: Shortfall | null,
): Shortfall | null {
  const { rejection, replicas, lastSeen } = view.evidence ?? {};
  const entry = replicas?.[addr];
  if (recorded === null || rejection === undefined || entry?.behindSinceMs == null) return recorded;
  const isSameProcess = status.runId === entry.runId;
  const isRecent = isAtLeast(position, rejection.requiredOffset);
  // Unless the leader saw the primary's end, a replica may have returned, and the primary accepted writes again.
  const hasStayedAway = (each: ServerView): boolean =>
    each === view.primary ||
    view.wallMs - (each.status?.linkDownMs ?? 0) <= rejection.sinceMs + TIMING.secondMs;
  if (isRecent && isSameProcess && (lastSeen !== undefined || view.servers.every(hasStayedAway))) return null;
  const hasKeptData = position === null ? status.linkDownMs === null && status.hasAof : isSameProcess;
  return isRecent || (hasKeptData && rejection.sinceMs - entry.behindSinceMs <= view.policy.maxLagMs)
    ? unknown("was lost when the primary began to reject writes")
    : recorded;
}

function snapshotShortfall(view: ClusterView, status: ServerStatus, position: number): Shortfall {
  const required = sampledPosition(view, status);
  if (isEmptied(view, status) && !isAtLeast(position, required))
    return known("restarted from an empty snapshot");
  return lacksWrites(position, required ?? 0)
    ? known(
        `restarted from a snapshot that lacks more than ${formatDuration(view.policy.maxLagMs)} of writes (max_lag)`,
      )
    : unknown("restarted, and may have lost data");
}

/** For a server that is not known to be recent: it has no keys although the cluster had some, and no writes have deleted them. */
function isEmptied({ evidence }: ClusterView, status: ServerStatus): boolean {
  return status.keys === 0 && !hasLoadedAof(status) && evidence?.keys !== 0;
}

/**
 * Whether a restarted server without a position has an AOF that shows no sign of damage. Far fewer keys than the primary had in its last
 * second are such a sign, but prove no loss.
 */
export function hasWholeAof(view: ClusterView, status: ServerStatus): boolean {
  const { lastSeen, keys = 0 } = view.evidence ?? {};
  const hasShrunk = lastSeen !== undefined && status.keys < keys * KEYS_TOLERANCE;
  return status.hasAof && !isEmptied(view, status) && !hasShrunk;
}

/** A server at this position lacks at most the writes of `max_lag`. Only `sampledPosition` also proves the opposite. */
function requiredPosition(view: ClusterView, status: ServerStatus): number | undefined {
  const { evidence, record, policy, primary, nowMs, wallMs } = view;
  // This coordinator may have been partitioned until just before its election, and missed the agent's later reports.
  const beforeElectionMs = wallMs - (nowMs - (primary?.watchedMs ?? nowMs)) - TIMING.absentMs;
  const reignMs = Math.max(lastWriteWallMs(view) ?? Infinity, beforeElectionMs) - (record?.end.atMs ?? 0);
  const isNewPrimary = reignMs <= policy.maxLagMs && record?.replaced !== record?.to;
  return (
    sampledPosition(view, status) ?? (isNewPrimary ? evidence?.history[1]?.endOffset : undefined) ?? undefined
  );
}

/** Under an earlier ID, the same offset may stand for less: a primary without a backlog does not count its writes. */
function sampledPosition({ evidence }: ClusterView, { replicationId }: ServerStatus): number | undefined {
  return replicationId === evidence?.history[0]?.id ? evidence.lastSeen?.requiredOffset : undefined;
}

/** False if either offset is unknown. */
export function isAtLeast(position: number | null, offset: number | undefined): boolean {
  return position !== null && offset !== undefined && position >= offset;
}

/** Without coordinators, the primary may have accepted writes for any length of time after losing such a replica. */
function wasUnwatched({ mode, record, primary, evidence }: ClusterView, addr: string): boolean {
  const terms = record?.replication?.terms;
  const isUnobserved = primary?.writableMs === null && evidence?.lastSeen === undefined;
  return mode === "auto" && isUnobserved && terms !== undefined && terms.watched[addr] === undefined;
}

/** Whether a replica's link status proves that it caught up after the leader's last observation. */
export function isProvenByLink(view: ClusterView, addr: string, status: ServerStatus): boolean {
  const { evidence } = view;
  const entry = evidence?.replicas[addr];
  // The replica may have caught up since it was excluded, which only the agents show if the leader was lost.
  const isExcluded = (entry?.exclusion ?? "syncing") !== "syncing";
  const required =
    evidence?.lastSeen?.settledOffset ?? (isExcluded ? offsetSeenAfter(view, entry?.behindSinceMs ?? 0) : 0);
  const id = evidence?.history[0]?.id;
  const releasedId = evidence?.replicas[addr]?.releasedId ?? status.replicationId;
  // A primary takes a new ID when its first replica connects, which the leader may not have seen yet.
  const hasSynced =
    id === undefined ||
    hasCurrentId(view, status) ||
    (id === NO_BACKLOG_ID && releasedId !== status.replicationId);
  return (
    status.role !== "primary" &&
    status.hasBacklog &&
    hasSynced &&
    status.linkDownMs !== null &&
    wasConnected(view, status) &&
    isAtLeast(status.offset, required)
  );
}

/** How long a replica's link was down while the committed primary accepted writes. Null if unknown. */
function disconnectedMs(
  { primary, record, nowMs, wallMs }: ClusterView,
  { linkDownMs }: ServerStatus,
): number | null {
  const writableMs = primary?.writableMs ?? null;
  const reignMs = wallMs - (record?.end.atMs ?? -Infinity);
  return linkDownMs === null || writableMs === null
    ? null
    : Math.min(linkDownMs, reignMs) - (nowMs - writableMs);
}

function wasConnected(view: ClusterView, status: ServerStatus): boolean {
  return (disconnectedMs(view, status) ?? 0) <= view.policy.maxDisconnectMs + TIMING.secondMs;
}

/** When the committed primary was last known to accept writes, Unix milliseconds. */
export function lastWriteWallMs({ primary, nowMs, wallMs }: ClusterView): number | null {
  return primary?.writableMs == null ? null : wallMs - (nowMs - primary.writableMs);
}

/** How much of the replication stream that the leader last saw on the primary a server lacks. 0 if that is unknown. */
export function knownLossBytes(view: ClusterView, status: ServerStatus): number {
  return Math.max(0, (view.evidence?.lastSeen?.offset ?? 0) - (positionOf(view, status) ?? Infinity));
}

/** The replica lacks writes that the leader saw, or was disconnected when the primary accepted its last ones. */
export function isKnownBehind(view: ClusterView, { addr, status }: LiveServer): boolean {
  const behindSinceMs = view.evidence?.replicas[addr]?.behindSinceMs ?? null;
  const wasSeenBehind = behindSinceMs !== null;
  // The leader was lost with the primary, so only the agents can show that the replica has caught up since.
  if (view.evidence?.lastSeen === undefined)
    return wasSeenBehind && !isAtLeast(positionOf(view, status), offsetSeenAfter(view, behindSinceMs));
  return (
    // The last moments do not count, because they may be in transit on a working link.
    (positionOf(view, status) ?? Infinity) < view.evidence.lastSeen.settledOffset ||
    (wasSeenBehind && (disconnectedMs(view, status) ?? 0) > TIMING.secondMs)
  );
}
