import assert from "node:assert";
import type { Clock } from "../../../common/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logger.js";
import type { RaftEntry, HardState } from "../raft/entry.js";
import type { Membership } from "../raft/membership.js";
import type { SnapshotMeta } from "../raft/message.js";
import { MAX_ENTRY_BYTES } from "../replicated-log.js";
import type { LogPosition, LogSnapshot } from "../replicated-log.js";
import type { DiskLock } from "./directory-lock.js";
import type { Disk, Draft } from "./disk.js";
import type { LogRecord } from "./record.js";
import { recover } from "./recover.js";
import type { Recovered } from "./recover.js";
import { FailStop, SegmentWriter } from "./segment-writer.js";
import { SEGMENT_BYTES } from "./segment.js";
import { draftSnapshotFile, headerMembers, readSnapshotFile, snapshotPath } from "./snapshot-file.js";
import type { SnapshotFile } from "./snapshot-file.js";

/** Left free for snapshots, which let old segments go, and for the operator. */
export const RESERVE_BYTES = 32 * 1024 * 1024;

export type LogStorageOptions = {
  readonly directory: string;
  readonly memberId: string;
  /** Empty while it is not known. */
  readonly clusterId: string;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly segmentBytes?: number;
  readonly reserveBytes?: number;
};

/** A snapshot that is on the disk, and does not count yet. */
export type SnapshotDraft = SnapshotMeta & { readonly file: Draft };

/**
 * A member's log on disk: a write-ahead log in segments, and snapshots. Entries since the newest snapshot
 * are held in memory too. Whoever appends waits before it acknowledges: what `append` has resolved for
 * survives any crash. Fail-stop: after a failed write or sync nobody knows what is on the disk, so
 * everything later is refused with DISK_FAILED and the process should end.
 */
export class LogStorage {
  readonly #options: LogStorageOptions;
  readonly #lock: DiskLock;
  readonly #failStop: FailStop;
  readonly #writer: SegmentWriter;
  /** Whether a coordinator that could only stand alone wrote it: no entry and no snapshot names the members. */
  readonly isOfLoneMember: boolean;
  #hardState: HardState;
  #base: LogPosition;
  #membership: Membership;
  #entries: RaftEntry[];
  #isClosed = false;
  /** Appends and rolls, one at a time. */
  #appending: Promise<unknown> = Promise.resolve();
  #snapshotting: Promise<unknown> = Promise.resolve();

  private constructor(options: LogStorageOptions, lock: DiskLock, recovered: Recovered) {
    this.#options = options;
    this.#lock = lock;
    const { directory, logger, segmentBytes = SEGMENT_BYTES, reserveBytes = RESERVE_BYTES } = options;
    this.#failStop = new FailStop(directory, logger);
    const parts = { ...options, failStop: this.#failStop, segmentBytes, reserveBytes };
    this.#writer = new SegmentWriter(parts, recovered.segment, recovered.segments);
    this.#hardState = recovered.hardState;
    this.#base = recovered.base;
    this.#membership = recovered.membership;
    this.isOfLoneMember = recovered.isOfLoneMember;
    this.#entries = [...recovered.entries];
  }

  /**
   * Opens a directory, making it if there is none, and takes it for this process.
   * @throws ClusterduckError LOG_LOCKED, LOG_CORRUPT, VERSION_UNSUPPORTED, CONFIG_INVALID (it belongs to
   *   another member or cluster), DISK_FULL, DISK_FAILED.
   */
  static async open(options: LogStorageOptions): Promise<LogStorage> {
    const { disk, directory } = options;
    await disk.makeDirectory(directory);
    const lock = await disk.lock(directory);
    try {
      const recovered = await recover({ ...options, segmentBytes: options.segmentBytes ?? SEGMENT_BYTES });
      const storage = new LogStorage(options, lock, recovered);
      // A crash came between a snapshot's file and its mark in the log.
      if (recovered.needsBaseMark) {
        await storage.#serially(() => storage.#write([{ kind: "base", position: recovered.base }]));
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

  /** Position that the first entry in memory follows: the newest snapshot's, or 0. */
  get base(): LogPosition {
    return this.#base;
  }

  /** The members as of `base`. */
  get membership(): Membership {
    return this.#membership;
  }

  /** In memory: those after `base`. */
  get entries(): readonly RaftEntry[] {
    return this.#entries;
  }

  get last(): LogPosition {
    return this.#entries.at(-1) ?? this.#base;
  }

  /** Undefined before the newest snapshot and after the end. */
  entry(index: number): RaftEntry | undefined {
    return this.#entries[index - this.#base.index - 1];
  }

  /** Null where the log does not reach; 0 at index 0. */
  termAt(index: number): number | null {
    if (index === this.#base.index) return this.#base.term;
    return this.entry(index)?.term ?? null;
  }

  /** Bytes of all segments, most of which may still be zeros. */
  get bytes(): number {
    return this.#writer.bytes;
  }

  get failure(): ClusterduckError | null {
    return this.#failStop.failure;
  }

  /**
   * Makes a change durable with one write and one sync.
   * @throws ClusterduckError DISK_FULL: nothing happened, and a later attempt can succeed. DISK_FAILED: the
   *   outcome is unknown until the log is opened again. INVALID_ARGUMENT: an entry is too large. STOPPING.
   */
  append(change: LogChange): Promise<void> {
    return this.#serially(async () => {
      const { truncateAfter, entries, hardState } = change;
      const end = { baseIndex: this.#base.index, lastIndex: this.last.index, term: this.#hardState.term };
      assertFollows(change, end);
      await this.#write(recordsOf(change));
      if (truncateAfter !== undefined) this.#entries.length = truncateAfter - this.#base.index;
      for (const entry of entries) this.#entries.push(entry);
      if (hardState !== undefined) this.#hardState = hardState;
    });
  }

  /**
   * Makes a snapshot durable, then lets go of what it and the one before replace.
   * @throws ClusterduckError DISK_FULL: nothing happened. CONFLICT: a newer one is there. DISK_FAILED. STOPPING.
   */
  saveSnapshot(snapshot: LogSnapshot, membership: Membership): Promise<void> {
    return this.#afterSnapshots(async () => {
      const draft = await this.draftSnapshot(snapshot, membership);
      await this.#publish(draft, false).finally(draft.file.discard);
    });
  }

  /**
   * Writes a snapshot as it comes, however slowly, and holds up nothing else. Whoever gets the draft discards it in the end.
   * @throws ClusterduckError DISK_FULL, DISK_FAILED, STOPPING, or what its data throws; nothing is left behind.
   */
  async draftSnapshot({ last, data }: LogSnapshot, membership: Membership): Promise<SnapshotDraft> {
    this.#refuseUnlessOpen("save a snapshot");
    const { disk, directory, memberId, clusterId, clock } = this.#options;
    const origin = { memberId, clusterId, last, ...headerMembers(membership), createdAtMs: clock.wallMs() };
    try {
      return { last, membership, file: await draftSnapshotFile(disk, directory, origin, data) };
    } catch (thrown) {
      const isOfDisk = thrown instanceof ClusterduckError && thrown.code === "DISK_FAILED";
      throw isOfDisk ? this.#failStop.fail(thrown) : thrown;
    }
  }

  /**
   * Another member's snapshot takes the place of the whole log, durably.
   * @throws ClusterduckError as `saveSnapshot`.
   */
  installSnapshot(draft: SnapshotDraft): Promise<void> {
    return this.#afterSnapshots(() => this.#publish(draft, true));
  }

  /** Does nothing to one that is installed, or is about to be. Never rejects. */
  discardSnapshot(draft: SnapshotDraft): Promise<void> {
    return this.#afterSnapshots(draft.file.discard);
  }

  /** @throws ClusterduckError LOG_CORRUPT naming file and offset. */
  async loadSnapshot(): Promise<SnapshotFile | null> {
    if (this.#base.index === 0) return null;
    const { disk, directory } = this.#options;
    return readSnapshotFile(disk, snapshotPath(directory, this.#base));
  }

  /** Waits for what was begun, then lets the directory go. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#snapshotting;
    await this.#appending;
    await this.#writer.close();
    await this.#lock.release();
  }

  #afterSnapshots(work: () => Promise<void>): Promise<void> {
    const result = this.#snapshotting.then(work);
    this.#snapshotting = result.catch(() => undefined);
    return result;
  }

  #serially<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#appending.then(() => {
      this.#refuseUnlessOpen("append");
      return work();
    });
    this.#appending = result.catch(() => undefined);
    return result;
  }

  #write(records: readonly LogRecord[]): Promise<void> {
    return this.#writer.write(records, { hardState: this.#hardState, firstIndex: this.last.index + 1 });
  }

  #refuseUnlessOpen(action: string): void {
    this.#failStop.refuseAfterFailure();
    if (this.#isClosed) throw new ClusterduckError("STOPPING", `Cannot ${action}: the log is closed`);
  }

  async #publish({ last, membership, file }: SnapshotDraft, replacesLog: boolean): Promise<void> {
    this.#refuseUnlessOpen("save a snapshot");
    if (last.index <= this.#base.index) {
      const message = `Cannot save a snapshot at index ${last.index}: one at index ${this.#base.index} already exists`;
      throw new ClusterduckError("CONFLICT", message);
    }
    try {
      await file.publish();
    } catch (thrown) {
      throw this.#failStop.failUnlessFull(thrown);
    }
    await this.#serially(async () => {
      const isContinued = !replacesLog && this.termAt(last.index) === last.term;
      if (!isContinued) await this.#write([{ kind: "base", position: last }]);
      this.#entries = isContinued ? this.#entries.slice(last.index - this.#base.index) : [];
      this.#base = last;
      this.#membership = membership;
    });
    await this.#writer.prune();
  }
}

/** What becomes durable together: first the truncation, then the entries, then the hard state. */
type LogChange = {
  /** Entries after this index are void. */
  readonly truncateAfter?: number;
  /** They follow the last entry, or the truncation, without a hole. */
  readonly entries: readonly RaftEntry[];
  readonly hardState?: HardState;
};

/** Of a log, what a change must fit. */
type LogEnd = { readonly baseIndex: number; readonly lastIndex: number; readonly term: number };

/** @throws ClusterduckError INVALID_ARGUMENT: an entry is too large; AssertionError: it does not follow `end`. */
function assertFollows(change: LogChange, end: LogEnd): void {
  const { truncateAfter } = change;
  const { baseIndex, lastIndex, term } = end;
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

/** In the order in which a restart replays them. */
function recordsOf({ truncateAfter, entries, hardState }: LogChange): readonly LogRecord[] {
  const records: LogRecord[] = [];
  if (truncateAfter !== undefined) records.push({ kind: "truncateAfter", index: truncateAfter });
  for (const entry of entries) records.push({ kind: "entry", entry });
  if (hardState !== undefined) records.push({ kind: "hardState", hardState });
  return records;
}
