/**
 * Compares datasets by replication ID and offset. Two servers with the same ID hold the same writes up to the smaller
 * offset. Source: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
 */
import type { ServerStatus } from "../../../common/redis/status.js";

/** Replication IDs, newest first. `endOffset` is where the next ID took over, and null for the newest. */
type History = readonly { readonly id: string; readonly endOffset: number | null }[];

/** What is known about the primary's dataset. */
export type Lineage = { readonly history: History; readonly keys: number };

const EPOCHS_MAX = 4;
/** A primary pings its replicas through the replication stream, also while it is idle. */
export const PING_BYTES = 14;
/** The values of `repl-diskless-load` that delete the dataset before the new one has arrived, in Valkey and Redis 8. */
export const FLUSHING_LOADS: readonly string[] = ["flush-before-load", "flushdb"];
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

/** A replica that flushes its data for a full sync frees its backlog, but keeps reporting its old ID and offset. */
export function isFlushed(primary: Lineage | undefined, { keys, hasBacklog, offset }: ServerStatus): boolean {
  return keys === 0 && !hasBacklog && offset > 0 && primary?.keys !== 0;
}

/** The offset up to which a server is known to hold the primary's writes. Null if unknown. */
export function positionIn(primary: Lineage | undefined, server: ServerStatus): number | null {
  if (primary === undefined || isFlushed(primary, server)) return null;
  for (const own of [{ id: server.replicationId, endOffset: server.offset }, server.previous]) {
    const shared = primary.history.find(({ id }) => id === own?.id);
    if (own !== null && shared !== undefined) return Math.min(own.endOffset, shared.endOffset ?? Infinity);
  }
  return null;
}

/** The offset up to which a server has received the primary's writes, even if it has flushed them since. */
export function reachedIn(primary: Lineage | undefined, server: ServerStatus): number | null {
  return positionIn(primary && { ...primary, keys: 0 }, server);
}

/** Bytes of the replication stream that a server holds and the primary lacks. Null if unknown. */
export function divergedBytes(primary: Lineage | undefined, server: ServerStatus): number | null {
  const position = positionIn(primary, server);
  const isCounted = server.hasBacklog || hasEpoch(primary?.history ?? [], server.replicationId);
  return position === null || !isCounted ? null : server.offset - position;
}

/** Whether offsets prove that `holder` has every write of `other`. An empty holder may have lost its data and kept its offset. */
export function holdsAllOf(holder: ServerStatus, other: ServerStatus): boolean {
  const epochs = [{ id: holder.replicationId, endOffset: holder.offset }, holder.previous];
  const wasEmptiedByWrites = holder.hasBacklog && holder.replicationId === other.replicationId;
  return (
    (holder.keys > 0 || other.keys === 0 || wasEmptiedByWrites) &&
    epochs.some((epoch) => epoch?.id === other.replicationId && other.offset <= epoch.endOffset)
  );
}
