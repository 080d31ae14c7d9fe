/**
 * Compares datasets by replication ID and offset. Two servers with the same ID hold the same writes up to the smaller
 * offset. Source: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
 */
import type { ServerStatus } from "../../redis/status.js";
import { datasetId } from "../../redis/status.js";
import type { ReplicationEpoch } from "../state/failover/model.js";
import type { ClusterView, LiveServer } from "./view.js";

type History = readonly ReplicationEpoch[];

const EPOCHS_MAX = 4;
/** Placeholder ID for a primary without a backlog, whose offset does not count its writes. */
export const NO_BACKLOG_ID = "";

/**
 * The replication IDs of a primary's dataset, newest first.
 * @param earlier The history of the previous primary, or of this one.
 * @param isSameProcess `earlier` is this process's own history, so it holds even where Redis has forgotten it.
 */
export function epochsOf(primary: ServerStatus, earlier: History, isSameProcess: boolean): History {
  const id = primary.hasBacklog ? primary.replicationId : NO_BACKLOG_ID;
  if (isSameProcess && earlier[0]?.id === id) return earlier;
  const { previous } = primary;
  const at = earlier.findIndex((epoch) => epoch.id === previous?.id);
  const inherited =
    previous === null || at === -1
      ? [...(previous === null ? [] : [previous]), ...(isSameProcess ? earlier.slice(1) : [])]
      : earlier.slice(at).map((epoch) => ({
          id: epoch.id,
          endOffset: Math.min(epoch.endOffset ?? Infinity, previous.endOffset),
        }));
  return [{ id, endOffset: null }, ...inherited].slice(0, EPOCHS_MAX);
}

export function hasEpoch(history: History, replicationId: string | undefined): boolean {
  return history.some(({ id }) => id === replicationId);
}

/** Whether the server's dataset went through a promotion that `history` does not record. */
export function hasUnrecordedPromotion(history: History, server: ServerStatus): boolean {
  return server.previous !== null && !hasEpoch(history, server.replicationId);
}

/** The offset up to which a server holds the writes of `history`. Null if unknown. */
export function positionIn(history: History, server: ServerStatus): number | null {
  for (const own of [{ id: server.replicationId, endOffset: server.offset }, server.previous]) {
    const shared = history.find(({ id }) => id === own?.id);
    if (own !== null && shared !== undefined) return Math.min(own.endOffset, shared.endOffset ?? Infinity);
  }
  return null;
}

/** Bytes of the replication stream that a server holds beyond `history`. Null if unknown. */
export function divergedBytes(history: History, server: ServerStatus): number | null {
  const position = positionIn(history, server);
  const isCounted = server.hasBacklog || hasEpoch(history, server.replicationId);
  return position === null || !isCounted ? null : server.offset - position;
}

/** Positive when `left` holds newer data than `right`. The key count decides only if offsets are unavailable. */
export function compareData(history: History, left: ServerStatus, right: ServerStatus): number {
  const [leftPosition, rightPosition] = [positionIn(history, left), positionIn(history, right)];
  if (leftPosition !== null && rightPosition !== null && leftPosition !== rightPosition)
    return leftPosition - rightPosition;
  // Offsets continue across promotions, so they still order replicas whose IDs are too old or too new for `history`.
  const haveOffsets = left.replicationId === right.replicationId || (left.offset > 0 && right.offset > 0);
  return haveOffsets ? left.offset - right.offset : left.keys - right.keys;
}

/** Whether the server's present dataset has a backup, or this leader has allowed the current primary to overwrite it. */
export function mayOverwrite(view: ClusterView, { status, attempts }: LiveServer): boolean {
  const saved = [attempts.savedDataset, ...(view.record?.backups ?? []).map((backup) => backup.datasetId)];
  return saved.includes(datasetId(status)) || attempts.allowedOverwrite === overwriteId(view, status);
}

/** Names a dataset together with the primary that may overwrite it. The next primary may lack writes that this one has. */
export function overwriteId({ evidence }: ClusterView, status: ServerStatus): string {
  return `${datasetId(status)} by ${evidence?.runId}/${evidence?.history[0]?.id}`;
}
