/**
 * The primary's replication IDs, including those that no leader has recorded. A primary takes a new ID whenever the
 * failsafe resumes it. The IDs of one process name one stream of writes, so none of them needs an end. Pure.
 */
import { hasEpoch, hasUnrecordedPromotion, positionIn } from "../../safety/history.js";
import type { Lineage } from "../../safety/history.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import type { ClusterView } from "../view.js";

type Sources = Pick<ClusterView, "evidence" | "servers">;

/** The offset up to which a server is known to hold the primary's writes. Null if unknown. */
export function positionOf(view: Sources, status: ServerStatus): number | null {
  return positionIn(withIds(view, laterIds(view)), status);
}

/** Whether the server's dataset comes from the primary process, since the leader last recorded its ID. */
export function hasCurrentId(view: Sources, { replicationId }: ServerStatus): boolean {
  return replicationId === view.evidence?.history[0]?.id || laterIds(view).includes(replicationId);
}

/** A primary without a backlog does not count its writes, so the same offset may stand for less under an earlier ID. */
export function hasEarlierId(view: Sources, status: ServerStatus): boolean {
  return !hasCurrentId(view, status) && status.previous?.id !== view.evidence?.history[0]?.id;
}

/** Only the IDs that the leader or an agent has seen on the primary process, as proofs about confirmed writes need. */
export function witnessedLineage(view: Sources): Lineage | undefined {
  return withIds(view, witnessedIds(view));
}

function withIds({ evidence }: Sources, ids: readonly string[]): Lineage | undefined {
  const later = ids.map((id) => ({ id, endOffset: null }));
  return evidence && { keys: evidence.keys, history: [...later, ...evidence.history] };
}

/** An ID that an agent saw before the recorded one may be from an earlier period of the same process as the primary. */
function witnessedIds({ evidence, servers }: Sources): readonly string[] {
  if (evidence === undefined) return [];
  return servers.flatMap(({ agent }) => {
    const ids = agent?.followed?.runId === evidence.runId ? agent.followed.replicationIds : [];
    const recordedAt = ids.indexOf(evidence.history[0]?.id ?? "");
    return ids.slice(0, Math.max(0, recordedAt)).filter((id) => !hasEpoch(evidence.history, id));
  });
}

/**
 * Adds the IDs that replicas took in partial syncs, which continue the stream and its offsets. A server that took an ID
 * in its own promotion or start has had no link since. The source of such a sync is not certain, so these IDs only rank
 * datasets and show that the primary works.
 */
function laterIds(view: Sources): readonly string[] {
  const { evidence, servers } = view;
  if (evidence === undefined) return [];
  const isOfRival = (id: string): boolean =>
    servers.some(
      ({ status }) =>
        status?.replicationId === id &&
        status.linkDownMs === null &&
        status.previous !== null &&
        status.runId !== evidence.runId,
    );
  const continued = servers.flatMap(({ addr, status }) => {
    if (status?.linkDownMs == null || !hasUnrecordedPromotion(evidence.history, status)) return [];
    const entry = evidence.replicas[addr];
    const wasInStream = entry?.runId === status.runId && entry.exclusion !== "syncing";
    const isContinued = wasInStream || positionIn(witnessedLineage(view), status) !== null;
    return isContinued && !isOfRival(status.replicationId) ? [status.replicationId] : [];
  });
  return [...witnessedIds(view), ...continued];
}
