/** Which replicas are recent enough for an automatic failover, given the `ReplicationEvidence`. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { formatDuration } from "../../../../common/text/duration.js";
import { NO_BACKLOG_ID, hasEpoch, hasUnrecordedPromotion, isFlushed } from "../../safety/history.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import { hasCurrentId, positionOf } from "../datasets/lineage.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer, ServerView } from "../view.js";

/** Some keys expire or are deleted between the last observation and a crash. */
const KEYS_TOLERANCE = 0.9;

/** Why a server cannot justify an automatic failover, as a phrase that follows its address. Null if eligible. */
export function ineligibility(view: ClusterView, server: ServerView): string | null {
  const { status, failure } = server;
  if (status === null)
    return failure?.kind === "rejected" ? "rejects the leader's requests" : "does not respond";
  if (status.role === "other") return "is not a standalone Redis server";
  if (status.isLoading) return "is loading its data";
  if (status.priority === 0) return "has replica-priority 0";
  return wasPromotedByUs(view, server) ? null : staleness(view, server.addr, status);
}

/** Why a replica's data may be older than the policy allows. Null if it is recent enough. */
export function staleness(view: ClusterView, addr: string, status: ServerStatus): string | null {
  const { evidence, policy } = view;
  if (isFlushed(evidence, status)) return "is empty, probably after a full sync that did not complete";
  const wasConnected = (disconnectedMs(view, status) ?? 0) <= policy.maxDisconnectMs + TIMING.secondMs;
  // A position is a proof, whatever the leader thought of the replica before.
  if (wasConnected && (positionOf(view, status) ?? -1) >= requiredPosition(view, status)) return null;
  // Without coordinators the primary may have accepted writes for any length of time after losing such a replica.
  const isUnwatched = view.mode === "auto" && view.record?.replication?.terms?.watched[addr] === undefined;
  const isUnobserved =
    view.record?.replication?.terms !== undefined &&
    view.primary?.writableMs === null &&
    evidence?.lastSeen === undefined;
  if (isUnwatched && isUnobserved && !status.isLinkUp)
    return "was down or out of service when the primary was last seen";
  return isProvenByLink(view, addr, status) ? null : recordedStaleness(view, addr, status);
}

/** The position from which a server lacks at most the writes of `max_lag`. Infinity if that is unknown. */
function requiredPosition(view: ClusterView, { replicationId }: ServerStatus): number {
  const { evidence, record, policy } = view;
  const [own, inherited] = evidence?.history ?? [];
  const reignMs = (lastWriteWallMs(view) ?? Infinity) - (record?.end.atMs ?? 0);
  const isNewPrimary = reignMs <= policy.maxLagMs && record?.replaced !== record?.to;
  // Under an earlier ID, the same offset may stand for less: a primary without a backlog does not count its writes.
  const sampled = replicationId === own?.id ? evidence?.lastSeen?.requiredOffset : undefined;
  return sampled ?? (isNewPrimary ? inherited?.endOffset : undefined) ?? Infinity;
}

/** When the committed primary was last known to accept writes, Unix milliseconds. */
export function lastWriteWallMs({ primary, nowMs, wallMs }: ClusterView): number | null {
  return primary?.writableMs == null ? null : wallMs - (nowMs - primary.writableMs);
}

function recordedStaleness(view: ClusterView, addr: string, status: ServerStatus): string | null {
  const { evidence, policy } = view;
  const entry = evidence?.replicas[addr];
  if (evidence === undefined) return "was not seen in sync with the primary";
  const disconnected = `was disconnected for more than ${formatDuration(policy.maxDisconnectMs)} (max_disconnect)`;
  if (entry === undefined || entry.exclusion === "syncing")
    return "has not completed a sync from the primary";
  if (entry.exclusion === "lagging")
    return `lagged by more than ${formatDuration(policy.maxLagMs)} (max_lag)`;
  if (entry.exclusion === "disconnected") return disconnected;
  const position = positionOf(view, status);
  if (status.runId === entry.runId) {
    if (position === null)
      return status.role === "replica" && status.source !== view.primary?.addr
        ? `replicates from ${status.source}`
        : "has copied a dataset that is not the primary's";
    return (disconnectedMs(view, status) ?? 0) > policy.maxDisconnectMs + TIMING.secondMs
      ? disconnected
      : null;
  }
  if (entry.exclusion === "restarted" || entry.behindSinceMs !== null)
    return "restarted, and did not catch up before the primary was lost";
  // An RDB file may be hours old, so its offset is checked. An AOF has none, but is written continuously.
  // A replica without a known offset whose link has been up since its restart has copied some other dataset.
  const isIntact =
    position === null
      ? status.hasAof && status.linkDownMs === null && !hasFewerKeys(view, status)
      : position >= (evidence.lastSeen?.settledOffset || Infinity);
  return isIntact ? null : "restarted, and may have lost data";
}

/** Whether a replica's link status proves that it caught up after the leader's last observation. */
export function isProvenByLink(view: ClusterView, addr: string, status: ServerStatus): boolean {
  const { evidence, policy } = view;
  const exclusion = evidence?.replicas[addr]?.exclusion ?? "syncing";
  if (exclusion !== "syncing" && evidence?.lastSeen === undefined) return false;
  const id = evidence?.history[0]?.id;
  const releasedId = evidence?.replicas[addr]?.releasedId ?? status.replicationId;
  // A primary takes a new ID when its first replica connects, which the leader may not have seen yet.
  const hasSynced =
    id === undefined ||
    hasCurrentId(view, status) ||
    (id === NO_BACKLOG_ID && releasedId !== status.replicationId);
  const sinceLossMs = view.nowMs - (view.primary?.respondedMs ?? view.nowMs);
  return (
    status.role !== "primary" &&
    status.hasBacklog &&
    hasSynced &&
    status.linkDownMs !== null &&
    (disconnectedMs(view, status) ?? status.linkDownMs - sinceLossMs) <=
      policy.maxDisconnectMs + TIMING.secondMs &&
    status.offset >= (evidence?.lastSeen?.settledOffset ?? 0)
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

export function eligibleReplicas(view: ClusterView): readonly LiveServer[] {
  return view.servers
    .filter(isLive)
    .filter((server) => server !== view.primary && ineligibility(view, server) === null);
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

/** How much of the replication stream that the leader last saw on the primary a server lacks. 0 if that is unknown. */
export function knownLossBytes(view: ClusterView, status: ServerStatus): number {
  return Math.max(0, (view.evidence?.lastSeen?.offset ?? 0) - (positionOf(view, status) ?? Infinity));
}

/** The replica lacks writes that the leader saw, or was disconnected when the primary accepted its last ones. */
export function isKnownBehind(view: ClusterView, { addr, status }: LiveServer): boolean {
  const wasSeenBehind = (view.evidence?.replicas[addr]?.behindSinceMs ?? null) !== null;
  if (view.evidence?.lastSeen === undefined) return wasSeenBehind;
  return (
    // The last moments do not count, because they may be in transit on a working link.
    (positionOf(view, status) ?? Infinity) < view.evidence.lastSeen.settledOffset ||
    (wasSeenBehind && (disconnectedMs(view, status) ?? 0) > TIMING.secondMs)
  );
}

/** Whether an eligible replica lacks at most the writes that were in flight when the primary was lost. */
export function isUpToDate(view: ClusterView, server: LiveServer): boolean {
  if (view.inProgress?.to === server.addr) return true;
  return !isRestartedReplica(view, server) && !isKnownBehind(view, server);
}

/** With `wait_for_primary`, a replica that has restarted is assumed to have stopped before its primary did. */
export function defersToPrimary(view: ClusterView, server: LiveServer): boolean {
  return view.policy.waitForPrimaryMs !== undefined && isRestartedReplica(view, server);
}

export function isRestartedReplica({ evidence }: ClusterView, { addr, status }: LiveServer): boolean {
  return status.linkDownMs === null && evidence?.replicas[addr]?.runId !== status.runId;
}

/** Whether a restarted server holds clearly fewer keys than the primary did. */
export function hasFewerKeys({ evidence }: ClusterView, { keys }: ServerStatus): boolean {
  if (evidence === undefined) return false;
  // Without `lastSeen` the committed count is accurate only within a factor of two.
  return keys < evidence.keys * (evidence.lastSeen === undefined ? 0.5 : KEYS_TOLERANCE);
}
