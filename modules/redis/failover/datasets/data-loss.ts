/** Measures the writes that a failover lost. An offset also counts pings and expired keys, which are not writes. */
import { counted } from "../../../../common/text/plural.js";
import { PING_BYTES, divergedBytes, hasEpoch, positionIn } from "../../safety/history.js";
import type { Lineage } from "../../safety/history.js";
import type { ServerStatus } from "../../../../common/redis/status.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import type { Journal } from "../journal.js";
import { mayOverwrite } from "./overwrites.js";
import { recordsOf } from "../records.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

/** By default a primary pings its replicas every 10 s, and drops silent ones after 60 s. */
const PINGS_MAX = 7;
/** REPLCONF GETACK, which a primary sends when it shuts down. */
const GETACK_BYTES = 37;
/** SELECT and DEL, for a key name of about 200 bytes. */
const DELETION_BYTES_MAX = 256;

/** Whether this much of a replication stream must include a client's write, if Redis removed `removedKeys` itself. */
export function provesWrites(bytes: number, removedKeys = 0): boolean {
  const pingBytesMax = PINGS_MAX * PING_BYTES;
  if (removedKeys > 0) return bytes > removedKeys * DELETION_BYTES_MAX + pingBytesMax + GETACK_BYTES;
  return ![bytes, bytes - GETACK_BYTES].some(
    (rest) => rest >= 0 && rest <= pingBytesMax && rest % PING_BYTES === 0,
  );
}

/**
 * The bytes of writes that a former primary has and the current one lacks. Null if unknown.
 * @param removedKeys The keys that expired or were evicted since the server was last seen as the primary.
 */
export function lostBytesOf(
  primary: Lineage | undefined,
  status: ServerStatus,
  { hasRestarted, removedKeys }: { readonly hasRestarted: boolean; readonly removedKeys: number },
): number | null {
  const position = positionIn(primary, status);
  if (position === null) return null;
  if (!hasRestarted) {
    const bytes = status.hasBacklog ? divergedBytes(primary, status) : null;
    return bytes === null || bytes === 0 || provesWrites(bytes, removedKeys) ? bytes : null;
  }
  // Only the snapshot's offset counts, because loading adds expired keys. A snapshot may lack the last writes, so it
  // never proves that nothing was lost.
  const hasKeptId = hasEpoch(primary?.history ?? [], status.replicationId);
  const bytes = (hasKeptId ? status.offset : (status.previous?.endOffset ?? position)) - position;
  return provesWrites(bytes) ? bytes : null;
}

/** Records the loss of one cluster's last failover when the former primary returns. */
export class LossReporter {
  readonly #replica: Pick<Replica, "state">;
  readonly #journal: Journal;
  /** The last status of the current primary process and of the one before it. */
  #primaries: readonly ServerStatus[] = [];

  constructor(replica: Pick<Replica, "state">, journal: Journal) {
    this.#replica = replica;
    this.#journal = journal;
  }

  observe({ primary }: ClusterView): void {
    if (!isLive(primary) || primary.status.role !== "primary") return;
    const others = this.#primaries.filter(({ runId }) => runId !== primary.status.runId);
    this.#primaries = [primary.status, ...others.slice(0, 1)];
  }

  report(view: ClusterView, server: LiveServer): void {
    const { record, formerPrimary, evidence } = view;
    const { addr, status } = server;
    if (record === undefined || record.from !== null || addr !== (record.replaced ?? formerPrimary)) return;
    const lastSeen = this.#primaries.find(({ runId }) => runId === status.runId);
    const bytes = lostBytesOf(evidence, status, {
      hasRestarted: !recordsOf(this.#replica.state, view.name).some(
        ({ replication, end }) => (replication?.runId ?? end?.run) === status.runId,
      ),
      removedKeys: status.removedKeys - (lastSeen?.removedKeys ?? 0),
    });
    if (bytes === null || bytes <= (record.lostBytes ?? -1) || mayOverwrite(view, server)) return;
    // Equal offsets do not show the writes that failed on the new primary.
    if (bytes === 0 && view.primary?.status?.hasFailedWrites === true) return;
    // A server that has synced since the failover holds no trace of its own writes.
    if (status.replicationId === evidence?.history[0]?.id) return;
    this.#journal.attachTo(record.id);
    this.#journal.step(
      `${addr} is back, with ${bytes === 0 ? "no writes" : `${counted(bytes, "byte")} of writes`} that ${record.to} lacks`,
    );
    this.#journal.recordLoss(bytes);
  }
}
