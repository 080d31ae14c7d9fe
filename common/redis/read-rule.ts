/** The one rule for whether a replica has the data that readers expect. Pure. */
import type { ReadObjection } from "../model/node.js";
import type { ServerStatus } from "./status.js";

export type ReplicaData = Pick<
  ServerStatus,
  | "role"
  | "isLinkUp"
  | "linkDownMs"
  | "isSyncing"
  | "isLoading"
  | "hasBacklog"
  | "keys"
  | "replicationId"
  | "previous"
>;

export type ReadContext = {
  /** The previous result. "unsynced" for a server that has not been evaluated. */
  readonly before: ReadObjection | null;
  /** The server receives the primary's writes, directly or through other replicas. */
  readonly isReplicating: boolean;
  /** The replication IDs that the primary's dataset has or had. Empty if they are unknown. */
  readonly primaryIds: readonly string[];
  /** For how long a primary has accepted writes while the server did not replicate from it. */
  readonly missedMs: number;
  /** `stale_replica: allowed`: the operator prefers old data to no replica. */
  readonly isStaleAllowed: boolean;
};

/** Time for a replica to reconnect, or to connect to a new primary. */
const MISSED_MAX_MS = 2_000;

/**
 * Why a server must get no reads, or null if it may. Only replication lifts an objection. A replica that loses its link
 * misses nothing until a primary accepts writes without it, so it keeps serving reads during a failover.
 */
export function readObjectionTo(server: ReplicaData, context: ReadContext): ReadObjection | null {
  const { before, isReplicating, primaryIds, missedMs, isStaleAllowed } = context;
  // A full sync flushes the old data at a moment that no check can predict.
  if (server.isSyncing) return "syncing";
  if (server.isLoading) return "loading";
  if (isReplicating) return null;
  const isUnlinked = server.role !== "primary" && !server.isLinkUp;
  const mayBeStale = isStaleAllowed && isUnlinked && server.role === "replica";
  if (isUnlinked && !holdsSyncedData(server, mayBeStale)) return "unsynced";
  const isRelated = primaryIds.some((id) => id === server.replicationId || id === server.previous?.id);
  if (primaryIds.length > 0 && !isRelated) return "unrelated";
  if (mayBeStale && (isRelated || before !== "unrelated")) return null;
  return before ?? (missedMs >= MISSED_MAX_MS ? "stale" : null);
}

/** A replica that flushes its data for a full sync frees its backlog, but keeps reporting its old ID and offset. */
function holdsSyncedData({ linkDownMs, hasBacklog, keys }: ReplicaData, mayBeStale: boolean): boolean {
  // A process that never had a link has only what it loaded from its disk, which may be of any age.
  return linkDownMs === null ? mayBeStale && keys > 0 : hasBacklog;
}
