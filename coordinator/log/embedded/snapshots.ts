/** Sends and receives Raft snapshots, and decides how far the log is compacted. */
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

type SnapshotSenderOptions = {
  readonly storage: LogStorage;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborts the backoff after a failed read. */
  readonly signal: AbortSignal;
};

/** Sends the latest snapshot to peers that need entries which are already compacted. */
export class SnapshotSender {
  readonly #options: SnapshotSenderOptions;
  #readFailures = 0;

  constructor(options: SnapshotSenderOptions) {
    this.#options = options;
  }

  /**
   * Sends the latest snapshot, which may be newer than the one in `message`. Resolves with whether the peer installed
   * it. If the local snapshot is unreadable, resolves with false after a backoff, because the core retries immediately.
   * Never rejects: an unreadable snapshot does not affect this member until it restarts.
   */
  async send(message: MessageOf<"installSnapshot">): Promise<boolean> {
    const { storage, transport, clock, logger, signal } = this.#options;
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

type IncomingSnapshot = {
  readonly staged: PendingSnapshot;
  readonly resolve: () => void;
  readonly reject: (error: ClusterduckError) => void;
};

/**
 * Snapshots received from the leader and not yet installed. The Raft core handles only their metadata. The staged file
 * waits here for the write that installs it, and the response to the leader waits for that write.
 */
export class IncomingSnapshots {
  #pending: IncomingSnapshot[] = [];

  /** Resolves when this snapshot, or a later one, is installed. */
  add(staged: PendingSnapshot): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ staged, resolve, reject });
    });
  }

  stagedFileOf({ last }: SnapshotMeta): PendingSnapshot {
    const incoming = this.#pending.find(
      ({ staged }) => staged.last.index === last.index && staged.last.term === last.term,
    );
    if (incoming === undefined) throw new Error(`The data of snapshot ${last.index} is missing`);
    return incoming.staged;
  }

  onInstalled(index: number): void {
    const installed = this.#pending.filter(({ staged }) => staged.last.index <= index);
    this.#pending = this.#pending.filter(({ staged }) => staged.last.index > index);
    for (const { resolve } of installed) resolve();
  }

  rejectAll(error: ClusterduckError): void {
    for (const { reject } of this.#pending.splice(0)) reject(error);
  }
}

/** Entries kept in memory behind a snapshot, so that a slightly lagging peer does not need the whole snapshot. */
const TRAILING_ENTRIES = 10_000;
const TRAILING_BYTES = 16 * 1024 * 1024;

/** The index up to which the core can discard its log, given a snapshot at `index`. */
export function compactionIndex(core: RaftCore, index: number): number {
  const minIndex = Math.max(core.base.index, index - TRAILING_ENTRIES);
  let bytes = 0;
  let upTo = index;
  for (; upTo > minIndex; upTo--) {
    bytes += core.entry(upTo)?.payload.length ?? 0;
    if (bytes > TRAILING_BYTES) break;
  }
  return upTo;
}

/**
 * Throws CONFLICT unless a snapshot at `last` covers only committed entries and is newer than the stored one.
 * @param snapshotIndex The index of the latest snapshot on disk.
 * @param deliveredIndex The last index that is committed and on the local disk.
 */
export function assertSnapshotAllowed(
  core: RaftCore,
  last: LogPosition,
  { snapshotIndex, deliveredIndex }: { readonly snapshotIndex: number; readonly deliveredIndex: number },
): void {
  if (last.index <= snapshotIndex || last.index <= core.base.index) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot save a snapshot at index ${last.index}: one at index ${snapshotIndex} already exists`,
    );
  }
  const term = core.termAt(last.index);
  if (last.index <= deliveredIndex && term === last.term) return;
  const reason =
    last.index > deliveredIndex
      ? `the log is only committed up to index ${deliveredIndex}`
      : `that log entry has term ${term}`;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot save a snapshot at index ${last.index} and term ${last.term}: ${reason}`,
  );
}
