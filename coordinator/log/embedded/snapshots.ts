import { backoffMs } from "../../../common/async/backoff.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { RaftCore } from "../raft/core.js";
import type { MessageOf, SnapshotMeta } from "../raft/message.js";
import type { LogPosition } from "../replicated-log.js";
import type { LogStorage, PendingSnapshot } from "../storage/log-storage.js";
import { membersOf } from "../storage/snapshot-file.js";
import type { PeerTransport } from "../transport/peer-transport.js";

/** For an unreadable local snapshot: reading and verifying it is expensive, and only a newer snapshot will help. */
const UNREADABLE_BACKOFF = { firstMs: 1_000, maxMs: 60_000 };

type SnapshotSendingParts = {
  readonly storage: LogStorage;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Ends the wait for a readable snapshot. */
  readonly signal: AbortSignal;
};

/** Brings peers that lag behind the log up to the newest snapshot. */
export class SnapshotSending {
  readonly #parts: SnapshotSendingParts;
  #readFailures = 0;

  constructor(parts: SnapshotSendingParts) {
    this.#parts = parts;
  }

  /**
   * Sends the newest snapshot there is, which may be later than the one that the core knows of. Resolves with
   * whether the peer has it on its disk; where ours cannot be read, with false after a while, since the core
   * asks again at once. Never rejects: only a restart would need that snapshot.
   */
  async send(message: MessageOf<"installSnapshot">): Promise<boolean> {
    const { storage, transport, clock, logger, signal } = this.#parts;
    try {
      const snapshot = await storage.loadSnapshot();
      this.#readFailures = 0;
      if (snapshot === null) return false;
      const { last, data, header, checksum } = snapshot;
      const { bytes } = header;
      const membership = membersOf(header);
      logger.info("raft.snapshot_sending", { to: message.to, index: last.index, bytes });
      const isInstalled = await transport.sendSnapshot(
        { ...message, last, membership },
        { data, bytes, checksum },
      );
      logger.info("raft.snapshot_sent", { to: message.to, index: last.index, isInstalled });
      return isInstalled;
    } catch (error) {
      const againMs = backoffMs(UNREADABLE_BACKOFF, ++this.#readFailures);
      logger.error("raft.snapshot_unreadable", { to: message.to, error, againMs });
      await clock.sleep(againMs, signal);
      return false;
    }
  }
}

type Arrival = {
  readonly draft: PendingSnapshot;
  readonly resolve: () => void;
  readonly reject: (error: ClusterduckError) => void;
};

/**
 * Snapshots of the leader that are not installed yet. The core deals with their marks only; the draft waits here
 * for the write that installs it, and the leader for its end.
 */
export class SnapshotArrivals {
  #arrivals: Arrival[] = [];

  /** Resolves when that snapshot, or a later one, is installed. */
  add(draft: PendingSnapshot): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#arrivals.push({ draft, resolve, reject });
    });
  }

  /** The draft of a snapshot that the core wants installed. */
  draftOf({ last }: SnapshotMeta): PendingSnapshot {
    const arrival = this.#arrivals.find(
      ({ draft }) => draft.last.index === last.index && draft.last.term === last.term,
    );
    if (arrival === undefined) throw new Error(`The data of snapshot ${last.index} is missing`);
    return arrival.draft;
  }

  /** A snapshot of this index is on the disk. */
  onInstalled(index: number): void {
    const installed = this.#arrivals.filter(({ draft }) => draft.last.index <= index);
    this.#arrivals = this.#arrivals.filter(({ draft }) => draft.last.index > index);
    for (const { resolve } of installed) resolve();
  }

  rejectAll(error: ClusterduckError): void {
    for (const { reject } of this.#arrivals.splice(0)) reject(error);
  }
}

/** Kept in memory before a snapshot, so that a peer that lags a little does not need all of that. */
const KEPT_ENTRIES = 10_000;
const KEPT_BYTES = 16 * 1024 * 1024;

/** Up to which entry the core may forget its log once there is a snapshot of `index`. */
export function compactTo(core: RaftCore, index: number): number {
  const least = Math.max(core.base.index, index - KEPT_ENTRIES);
  let bytes = 0;
  let upTo = index;
  for (; upTo > least; upTo--) {
    bytes += core.entry(upTo)?.payload.length ?? 0;
    if (bytes > KEPT_BYTES) break;
  }
  return upTo;
}

/**
 * A snapshot may take the place only of what is committed, and of more than the one before.
 * @param newest index of the newest snapshot on the disk
 * @param delivered index up to which entries are committed, and durable here
 * @throws ClusterduckError CONFLICT
 */
export function assertReplaceable(
  core: RaftCore,
  last: LogPosition,
  { newest, delivered }: { readonly newest: number; readonly delivered: number },
): void {
  if (last.index <= newest || last.index <= core.base.index) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot save a snapshot at index ${last.index}: one at index ${newest} already exists`,
    );
  }
  const term = core.termAt(last.index);
  if (last.index <= delivered && term === last.term) return;
  const found =
    last.index > delivered
      ? `the log is only committed up to index ${delivered}`
      : `that log entry has term ${term}`;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot save a snapshot at index ${last.index} and term ${last.term}: ${found}`,
  );
}
