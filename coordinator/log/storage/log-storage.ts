import assert from "node:assert";
import type { Clock } from "../../../common/async/clock.js";
import { serialQueue } from "../../../common/async/serial-queue.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { RaftEntry, HardState } from "../raft/entry.js";
import type { Membership } from "../raft/membership/membership.js";
import type { SnapshotMeta } from "../raft/message.js";
import type { RaftWrite } from "../raft/ready.js";
import { MAX_ENTRY_BYTES } from "../replicated-log.js";
import type { LogPosition, LogSnapshot } from "../replicated-log.js";
import type { DiskLock } from "./directory-lock.js";
import type { PendingFile } from "./disk.js";
import type { LogRecord } from "./record.js";
import { recover } from "./recover.js";
import type { RecoveredLog, RecoverOptions } from "./recover.js";
import { FailStop, SegmentWriter } from "./segment-writer.js";
import { SEGMENT_BYTES } from "./segment.js";
import { stageSnapshotFile, headerMembers, readSnapshotFile, snapshotPath } from "./snapshot-file.js";
import type { SnapshotFile } from "./snapshot-file.js";

/** Disk space kept free for the operator and for snapshots, which allow old segments to be deleted. */
export const RESERVE_BYTES = 32 * 1024 * 1024;

export type LogStorageOptions = Omit<RecoverOptions, "segmentBytes"> & {
  readonly clock: Clock;
  readonly segmentBytes?: number;
  readonly reserveBytes?: number;
};

/** A snapshot that is written to disk but not yet installed. */
export type PendingSnapshot = SnapshotMeta & { readonly file: PendingFile };

/**
 * A member's durable storage: a segmented write-ahead log and snapshots. Entries after the latest snapshot are also
 * cached in memory. Once `append` resolves, the change survives any crash and may be acknowledged. Fail-stop: after a
 * failed write or sync the disk's content is unknown, so all later writes fail with DISK_FAILED and the process exits.
 */
export class LogStorage {
  readonly #options: LogStorageOptions;
  readonly #lock: DiskLock;
  readonly #failStop: FailStop;
  readonly #writer: SegmentWriter;
  /** Whether this log is from a release without Raft, so that no entry or snapshot records the membership. */
  readonly isStandaloneLog: boolean;
  #hardState: HardState;
  #base: LogPosition;
  #membership: Membership;
  #entries: RaftEntry[];
  #isClosed = false;
  /** Serializes appends and segment rollovers. */
  readonly #appendInTurn = serialQueue();
  readonly #enqueueSnapshot = serialQueue();

  private constructor(options: LogStorageOptions, lock: DiskLock, recovered: RecoveredLog) {
    this.#options = options;
    this.#lock = lock;
    const { directory, logger, segmentBytes = SEGMENT_BYTES, reserveBytes = RESERVE_BYTES } = options;
    this.#failStop = new FailStop(directory, logger);
    const writerOptions = { ...options, failStop: this.#failStop, segmentBytes, reserveBytes };
    this.#writer = new SegmentWriter(writerOptions, recovered.segment, recovered.segments);
    this.#hardState = recovered.hardState;
    this.#base = recovered.base;
    this.#membership = recovered.membership;
    this.isStandaloneLog = recovered.isStandaloneLog;
    this.#entries = [...recovered.entries];
  }

  /**
   * Creates the directory if necessary, locks it and recovers the log.
   * @throws ClusterduckError LOG_LOCKED, LOG_CORRUPT, VERSION_UNSUPPORTED, CONFIG_INVALID (the log belongs to another
   * member or tier), DISK_FULL, DISK_FAILED.
   */
  static async open(options: LogStorageOptions): Promise<LogStorage> {
    const { disk, directory } = options;
    await disk.makeDirectory(directory);
    const lock = await disk.lock(directory);
    try {
      const recovered = await recover({ ...options, segmentBytes: options.segmentBytes ?? SEGMENT_BYTES });
      const storage = new LogStorage(options, lock, recovered);
      // The process crashed between saving a snapshot and writing its `base` record.
      if (recovered.needsBaseRecord) {
        await storage.#enqueueAppend(() => storage.#write([{ kind: "base", position: recovered.base }]));
      }
      return storage;
    } catch (thrown) {
      await lock.release();
      throw thrown;
    }
  }

  get hardState(): HardState {
    return this.#hardState;
  }

  /** The position before the first entry in memory: that of the latest snapshot, or index 0. */
  get base(): LogPosition {
    return this.#base;
  }

  /** The membership as of `base`. */
  get membership(): Membership {
    return this.#membership;
  }

  /** The entries after `base`. */
  get entries(): readonly RaftEntry[] {
    return this.#entries;
  }

  get last(): LogPosition {
    return this.#entries.at(-1) ?? this.#base;
  }

  /** The entry at `index`. Undefined at or before `base`, and after the last entry. */
  entry(index: number): RaftEntry | undefined {
    return this.#entries[index - this.#base.index - 1];
  }

  /** The term of the entry at `index`: 0 at index 0, and null for an index outside the log. */
  termAt(index: number): number | null {
    if (index === this.#base.index) return this.#base.term;
    return this.entry(index)?.term ?? null;
  }

  /** Approximate size of the log: full segments, plus the used part of the open one. */
  get bytes(): number {
    return this.#writer.bytes;
  }

  get failure(): ClusterduckError | null {
    return this.#failStop.failure;
  }

  /**
   * Makes a change durable with one write and one sync.
   * @throws ClusterduckError DISK_FULL (no effect, may be retried), DISK_FAILED (the outcome is unknown until the log
   * is reopened), INVALID_ARGUMENT (an entry is too large), STOPPING.
   */
  append(change: LogChange): Promise<void> {
    return this.#enqueueAppend(async () => {
      const { truncateAfter, entries, hardState } = change;
      const bounds = { baseIndex: this.#base.index, lastIndex: this.last.index, term: this.#hardState.term };
      assertValidChange(change, bounds);
      await this.#write(recordsOf(change));
      if (truncateAfter !== undefined) this.#entries.length = truncateAfter - this.#base.index;
      for (const entry of entries) this.#entries.push(entry);
      if (hardState !== undefined) this.#hardState = hardState;
    });
  }

  /**
   * Makes a snapshot durable, then deletes obsolete snapshots and segments.
   * @throws ClusterduckError DISK_FULL (no effect), CONFLICT (not the newest snapshot), DISK_FAILED, STOPPING.
   */
  saveSnapshot(snapshot: LogSnapshot, membership: Membership): Promise<void> {
    return this.#enqueueSnapshot(async () => {
      const pending = await this.stageSnapshot(snapshot, membership);
      await this.#publish(pending, false).finally(pending.file.discard);
    });
  }

  /**
   * Streams a snapshot to a temporary file without blocking other writes. The caller must later pass the result to
   * `discardSnapshot`, which deletes the file unless it was installed.
   * @throws ClusterduckError DISK_FULL, DISK_FAILED, STOPPING, or an error from `data`. No file is left behind.
   */
  async stageSnapshot({ last, data }: LogSnapshot, membership: Membership): Promise<PendingSnapshot> {
    this.#assertOpen("save a snapshot");
    const { disk, directory, memberId, clusterId, clock } = this.#options;
    const origin = { memberId, clusterId, last, ...headerMembers(membership), createdAtMs: clock.wallMs() };
    try {
      return { last, membership, file: await stageSnapshotFile(disk, directory, origin, data) };
    } catch (thrown) {
      const isDiskFailure = thrown instanceof ClusterduckError && thrown.code === "DISK_FAILED";
      throw isDiskFailure ? this.#failStop.fail(thrown) : thrown;
    }
  }

  /** Durably replaces the whole log with a snapshot from the leader. Throws like `saveSnapshot`. */
  installSnapshot(pending: PendingSnapshot): Promise<void> {
    return this.#enqueueSnapshot(() => this.#publish(pending, true));
  }

  /** Deletes a staged snapshot, unless it is installed or being installed. Never rejects. */
  discardSnapshot(pending: PendingSnapshot): Promise<void> {
    return this.#enqueueSnapshot(pending.file.discard);
  }

  /** The latest snapshot, or null if there is none. @throws ClusterduckError LOG_CORRUPT with the file and offset. */
  async loadSnapshot(): Promise<SnapshotFile | null> {
    if (this.#base.index === 0) return null;
    const { disk, directory } = this.#options;
    return readSnapshotFile(disk, snapshotPath(directory, this.#base));
  }

  /** Waits for pending writes, then releases the directory lock. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#enqueueSnapshot(() => this.#appendInTurn(() => this.#writer.close()));
    await this.#lock.release();
  }

  #enqueueAppend<T>(work: () => Promise<T>): Promise<T> {
    return this.#appendInTurn(() => {
      this.#assertOpen("append");
      return work();
    });
  }

  #write(records: readonly LogRecord[]): Promise<void> {
    return this.#writer.write(records, { hardState: this.#hardState, firstIndex: this.last.index + 1 });
  }

  #assertOpen(action: string): void {
    this.#failStop.throwIfFailed();
    if (this.#isClosed) throw new ClusterduckError("STOPPING", `Cannot ${action}: the log is closed`);
  }

  async #publish({ last, membership, file }: PendingSnapshot, replacesLog: boolean): Promise<void> {
    this.#assertOpen("save a snapshot");
    if (last.index <= this.#base.index) {
      const message = `Cannot save a snapshot at index ${last.index}: one at index ${this.#base.index} already exists`;
      throw new ClusterduckError("CONFLICT", message);
    }
    try {
      await file.publish();
    } catch (thrown) {
      throw this.#failStop.failUnlessFull(thrown);
    }
    await this.#enqueueAppend(async () => {
      const keepsLog = !replacesLog && this.termAt(last.index) === last.term;
      if (!keepsLog) await this.#write([{ kind: "base", position: last }]);
      this.#entries = keepsLog ? this.#entries.slice(last.index - this.#base.index) : [];
      this.#base = last;
      this.#membership = membership;
    });
    await this.#writer.prune();
  }
}

/** An atomic change, applied in this order: truncation, entries, hard state. */
type LogChange = Pick<RaftWrite, "truncateAfter" | "entries" | "hardState">;

type LogBounds = { readonly baseIndex: number; readonly lastIndex: number; readonly term: number };

/**
 * Asserts that the change stays within `bounds`, leaves no gap and does not lower the term.
 * @throws ClusterduckError INVALID_ARGUMENT if an entry is too large.
 */
function assertValidChange(change: LogChange, bounds: LogBounds): void {
  const { truncateAfter } = change;
  const { baseIndex, lastIndex, term } = bounds;
  if (truncateAfter !== undefined) {
    assert(truncateAfter >= baseIndex && truncateAfter <= lastIndex, "truncates beyond the log");
  }
  let expected = (truncateAfter ?? lastIndex) + 1;
  for (const entry of change.entries) {
    assert.equal(entry.index, expected, "entries must follow each other");
    expected++;
    if (entry.payload.length > MAX_ENTRY_BYTES) {
      throw new ClusterduckError(
        "INVALID_ARGUMENT",
        `Cannot append an entry of ${entry.payload.length} bytes: the limit is ${MAX_ENTRY_BYTES} bytes`,
      );
    }
  }
  assert((change.hardState?.term ?? term) >= term, "the term never goes back");
}

/** The records of a change, in replay order. */
function recordsOf({ truncateAfter, entries, hardState }: LogChange): readonly LogRecord[] {
  const records: LogRecord[] = [];
  if (truncateAfter !== undefined) records.push({ kind: "truncateAfter", index: truncateAfter });
  for (const entry of entries) records.push({ kind: "entry", entry });
  if (hardState !== undefined) records.push({ kind: "hardState", hardState });
  return records;
}
