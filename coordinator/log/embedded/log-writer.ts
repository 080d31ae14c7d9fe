/** Writes Raft state to disk, and detects a full or slow disk. */
import type { Clock } from "../../../common/async/clock.js";
import type { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { withAnySignal } from "../../../common/async/any-signal.js";
import type { RaftWrite } from "../raft/ready.js";
import type { MemberTrouble } from "../replicated-log.js";
import type { IncomingSnapshots } from "./snapshots.js";
import { isDiskFull } from "../storage/disk.js";
import type { LogStorage } from "../storage/log-storage.js";

const DISK_FULL_RETRY_MS = 500;

type LogWriterOptions = {
  readonly storage: LogStorage;
  readonly incomingSnapshots: IncomingSnapshots;
  readonly diskMonitor: DiskMonitor;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when a write fails on a full disk. `isFirst` is false if the disk was already known to be full. */
  readonly onDiskFull: (error: ClusterduckError, isFirst: boolean) => void;
  /** Aborts the wait for disk space. */
  readonly signal: AbortSignal;
};

/**
 * Persists the Raft core's writes. A full disk is not fatal, because nothing was written and space can be freed. The
 * write is retried, and the acknowledgements that depend on it wait.
 */
export class LogWriter {
  readonly #options: LogWriterOptions;
  #pause = new AbortController();

  constructor(options: LogWriterOptions) {
    this.#options = options;
  }

  /** If the disk is full, retries the pending write now instead of at the next interval. */
  retry(): void {
    if (this.#options.diskMonitor.fullError !== null) this.#pause.abort();
  }

  /** Calls must not overlap. Rejects on any failure except a full disk, and if `signal` aborts the retries. */
  async write(write: RaftWrite): Promise<void> {
    const { diskMonitor, clock, logger, signal } = this.#options;
    for (;;) {
      try {
        await this.#store(write);
        if (diskMonitor.fullError !== null) logger.info("raft.disk_has_room", {});
        diskMonitor.onWriteEnd();
        return;
      } catch (thrown) {
        if (!isDiskFull(thrown)) {
          diskMonitor.onWriteEnd();
          throw thrown;
        }
        this.markFull(thrown);
      }
      this.#pause = new AbortController();
      await withAnySignal([this.#pause.signal, signal], (either) => clock.sleep(DISK_FULL_RETRY_MS, either));
      signal.throwIfAborted();
    }
  }

  async #store(write: RaftWrite): Promise<void> {
    const { storage, incomingSnapshots, diskMonitor } = this.#options;
    const { snapshot, entries, truncateAfter, hardState } = write;
    if (snapshot !== undefined && storage.base.index < snapshot.last.index) {
      await storage.installSnapshot(incomingSnapshots.stagedFileOf(snapshot));
    }
    if (entries.length === 0 && truncateAfter === undefined && hardState === undefined) return;
    // Only appends are timed, because installing a snapshot can be slow on a healthy disk.
    diskMonitor.onWriteStart();
    await storage.append(write);
  }

  /** Marks the disk as full until a write succeeds. */
  markFull(error: ClusterduckError): void {
    const { diskMonitor, logger, onDiskFull } = this.#options;
    const isFirst = diskMonitor.fullError === null;
    diskMonitor.markFull(error);
    if (isFirst) logger.error("raft.disk_full", { error });
    onDiskFull(error, isFirst);
  }
}

type DiskMonitorOptions = {
  /** The log directory, for messages. */
  readonly directory: string;
  readonly slowAfterMs: number;
  readonly clock: Clock;
};

/** Tracks the writes of one log, which never overlap, to report a full or slow disk. */
export class DiskMonitor {
  readonly #options: DiskMonitorOptions;
  /** When the write in flight started, or null if there is none. */
  #writeStart: { readonly monotonicMs: number; readonly wallMs: number } | null = null;
  #full: { readonly sinceMs: number; readonly error: ClusterduckError } | null = null;

  constructor(options: DiskMonitorOptions) {
    this.#options = options;
  }

  /** The error of the last write while the disk is full, otherwise null. */
  get fullError(): ClusterduckError | null {
    return this.#full?.error ?? null;
  }

  onWriteStart(): void {
    const { clock } = this.#options;
    this.#writeStart = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  markFull(error: ClusterduckError): void {
    this.#writeStart = null;
    this.#full = { sinceMs: this.#full?.sinceMs ?? this.#options.clock.wallMs(), error };
  }

  /** Clears any reported fault. Call it after a successful write, and after a fatal error, which stops the log. */
  onWriteEnd(): void {
    this.#writeStart = null;
    this.#full = null;
  }

  get trouble(): MemberTrouble | null {
    return this.#full === null ? this.#slowDiskTrouble() : fullDiskTrouble(this.#full);
  }

  #slowDiskTrouble(): MemberTrouble | null {
    const { directory, slowAfterMs, clock } = this.#options;
    if (this.#writeStart === null) return null;
    const elapsedMs = clock.monotonicMs() - this.#writeStart.monotonicMs;
    if (elapsedMs < slowAfterMs) return null;
    const sinceMs = this.#writeStart.wallMs;
    return {
      kind: "disk-slow",
      sinceMs,
      message: `Disk slow or stalled since ${formatUtc(sinceMs)}: a write to the log in "${directory}" has been pending for ${Math.round(elapsedMs / 1000)} s`,
      hint: "Check the disk and what else uses it (dmesg, iostat). The coordinator recovers automatically when writes complete",
    };
  }
}

function fullDiskTrouble({ sinceMs, error }: { readonly sinceMs: number; readonly error: ClusterduckError }) {
  const message = `Disk full since ${formatUtc(sinceMs)}: ${error.message}`;
  return { kind: "disk-full", sinceMs, message, hint: error.hint ?? "Free space on that file system" };
}

function formatUtc(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
