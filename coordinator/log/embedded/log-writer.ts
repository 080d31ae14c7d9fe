import type { Clock } from "../../../common/async/clock.js";
import type { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { withAnySignal } from "../../../common/async/any-signal.js";
import type { RaftWrite } from "../raft/ready.js";
import type { MemberTrouble } from "../replicated-log.js";
import type { SnapshotArrivals } from "./snapshots.js";
import { isDiskFull } from "../storage/disk.js";
import type { LogStorage } from "../storage/log-storage.js";

/** While the disk is full, the write that it refused is tried again this often. */
const DISK_FULL_RETRY_MS = 500;

type LogWriterParts = {
  readonly storage: LogStorage;
  readonly arrivals: SnapshotArrivals;
  readonly diskWatch: DiskWatch;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The disk has refused a write for want of space; `isFirst`: it took the one before. */
  readonly onDiskFull: (error: ClusterduckError, isFirst: boolean) => void;
  /** Ends the wait for room. */
  readonly signal: AbortSignal;
};

/**
 * Makes durable what the core wants written. A full disk is no failure: nothing was written, and it can be
 * emptied, so the write waits for room, and with it all that it would acknowledge.
 */
export class LogWriter {
  readonly #parts: LogWriterParts;
  #retry = new AbortController();

  constructor(parts: LogWriterParts) {
    this.#parts = parts;
  }

  /** Tries what the full disk refused now, and not only in a while. */
  retry(): void {
    if (this.#parts.diskWatch.full !== null) this.#retry.abort();
  }

  /** One at a time. Rejects with any failure but a full disk, and when the signal ends the wait for room. */
  async write(write: RaftWrite): Promise<void> {
    const { diskWatch, clock, logger, signal } = this.#parts;
    for (;;) {
      try {
        await this.#store(write);
        if (diskWatch.full !== null) logger.info("raft.disk_has_room", {});
        diskWatch.ended();
        return;
      } catch (thrown) {
        if (!isDiskFull(thrown)) {
          diskWatch.ended();
          throw thrown;
        }
        this.refused(thrown);
      }
      this.#retry = new AbortController();
      await withAnySignal([this.#retry.signal, signal], (either) => clock.sleep(DISK_FULL_RETRY_MS, either));
      signal.throwIfAborted();
    }
  }

  async #store(write: RaftWrite): Promise<void> {
    const { storage, arrivals, diskWatch } = this.#parts;
    const { snapshot, entries, truncateAfter, hardState } = write;
    if (snapshot !== undefined && storage.base.index < snapshot.last.index) {
      await storage.installSnapshot(arrivals.draftOf(snapshot));
    }
    if (entries.length === 0 && truncateAfter === undefined && hardState === undefined) return;
    // A whole snapshot may take its time; this may not.
    diskWatch.begun();
    await storage.append({
      entries,
      ...(truncateAfter === undefined ? {} : { truncateAfter }),
      ...(hardState === undefined ? {} : { hardState }),
    });
  }

  /** The disk counts as full until it has taken a write. */
  refused(error: ClusterduckError): void {
    const { diskWatch, logger, onDiskFull } = this.#parts;
    const isFirst = diskWatch.full === null;
    diskWatch.refused(error);
    if (isFirst) logger.error("raft.disk_full", { error });
    onDiskFull(error, isFirst);
  }
}

type DiskWatchOptions = {
  /** Of the log, for the words. */
  readonly directory: string;
  /** A write that takes longer is trouble, milliseconds. */
  readonly slowAfterMs: number;
  readonly clock: Clock;
};

/** Watches the writes of one log, one at a time, for trouble with the disk below them. */
export class DiskWatch {
  readonly #options: DiskWatchOptions;
  /** When the write that is under way began; null: there is none. */
  #begun: { readonly monotonicMs: number; readonly wallMs: number } | null = null;
  #full: { readonly sinceMs: number; readonly error: ClusterduckError } | null = null;

  constructor(options: DiskWatchOptions) {
    this.#options = options;
  }

  /** Not null while there is no room for what should be written. */
  get full(): ClusterduckError | null {
    return this.#full?.error ?? null;
  }

  begun(): void {
    const { clock } = this.#options;
    this.#begun = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  /** Nothing was written, for want of space. */
  refused(error: ClusterduckError): void {
    this.#begun = null;
    this.#full = { sinceMs: this.#full?.sinceMs ?? this.#options.clock.wallMs(), error };
  }

  /** Also where it failed for good: that is no trouble of a disk which will be over. */
  ended(): void {
    this.#begun = null;
    this.#full = null;
  }

  /** What keeps the log from answering now; null: nothing. */
  get trouble(): MemberTrouble | null {
    return this.#full === null ? this.#slowness() : fullness(this.#full);
  }

  #slowness(): MemberTrouble | null {
    const { directory, slowAfterMs, clock } = this.#options;
    if (this.#begun === null) return null;
    const runsMs = clock.monotonicMs() - this.#begun.monotonicMs;
    if (runsMs < slowAfterMs) return null;
    const sinceMs = this.#begun.wallMs;
    return {
      kind: "disk-slow",
      sinceMs,
      message: `Disk slow or stalled since ${timeOf(sinceMs)}: a write to the log in "${directory}" has been pending for ${Math.round(runsMs / 1000)} s`,
      hint: "Check the disk and what else uses it (dmesg, iostat). The coordinator recovers automatically when writes complete",
    };
  }
}

function fullness({ sinceMs, error }: { readonly sinceMs: number; readonly error: ClusterduckError }) {
  const message = `Disk full since ${timeOf(sinceMs)}: ${error.message}`;
  return { kind: "disk-full", sinceMs, message, hint: error.hint ?? "Free space on that file system" };
}

function timeOf(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
