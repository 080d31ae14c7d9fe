import { join } from "node:path";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { HardState } from "../raft/entry.js";
import { isDiskFull } from "./disk.js";
import type { Disk } from "./disk.js";
import { encodeFrame, frameBytes } from "./frame.js";
import { encodeRecord } from "./record.js";
import type { LogRecord } from "./record.js";
import type { RecoverOptions } from "./recover.js";
import { createSegment, segmentBytesFor } from "./segment.js";
import type { Segment, SegmentName } from "./segment.js";
import { listSnapshots } from "./snapshot-file.js";

/** A slower sync is logged as a warning. */
const SLOW_SYNC_MS = 500;
/** The end of a segment that is used only on a full disk, so that decisions and notifications continue for a while. */
const HEADROOM_SHARE = 1 / 8;

type SegmentWriterOptions = RecoverOptions & {
  readonly clock: Clock;
  readonly failStop: FailStop;
  /** Disk space that must remain free after creating a segment. */
  readonly reserveBytes: number;
};

/** The state written at the start of a segment, so that it can be replayed without earlier segments. */
type SegmentStart = { readonly hardState: HardState; readonly firstIndex: number };

/** Appends frames to the write-ahead log, rolls over to new segments and deletes obsolete ones. */
export class SegmentWriter {
  readonly #options: SegmentWriterOptions;
  #segment: Segment;
  /** Oldest first. The last one is open. */
  readonly #segments: SegmentName[];

  constructor(options: SegmentWriterOptions, segment: Segment, segments: readonly SegmentName[]) {
    this.#options = options;
    this.#segment = segment;
    this.#segments = [...segments];
  }

  /** Approximate size of the log: full segments, plus the used part of the open one. */
  get bytes(): number {
    return (this.#segments.length - 1) * this.#options.segmentBytes + this.#segment.offset;
  }

  /**
   * Makes records durable as one frame, with one write and one sync.
   * @param start Used for a new segment if the frame does not fit in the open one.
   * @throws ClusterduckError DISK_FULL (no effect) or DISK_FAILED (the outcome is unknown).
   */
  async write(records: readonly LogRecord[], start: SegmentStart): Promise<void> {
    const encoded = records.map(encodeRecord);
    const bodyBytes = encoded.reduce((sum, record) => sum + record.length, 0);
    const leftBytes = this.#segment.bytes - this.#segment.offset - frameBytes(bodyBytes);
    if (leftBytes < HEADROOM_SHARE * this.#options.segmentBytes) {
      await this.#roll(bodyBytes, start).catch((thrown: unknown) => {
        if (leftBytes < 0 || !isDiskFull(thrown)) throw thrown;
      });
    }
    const segment = this.#segment;
    const { clock, logger } = this.#options;
    const frame = encodeFrame(encoded, segment.chainCrc);
    const startedAtMs = clock.monotonicMs();
    await this.#writeFrame(segment, frame.bytes);
    const syncMs = clock.monotonicMs() - startedAtMs;
    if (syncMs > SLOW_SYNC_MS) {
      logger.warn("log.sync_slow", { durationMs: Math.round(syncMs), path: segment.path });
    }
    segment.offset += frame.bytes.length;
    segment.chainCrc = frame.chainCrc;
  }

  /** Deletes obsolete snapshots and segments. */
  async prune(): Promise<void> {
    const { disk, directory, logger } = this.#options;
    try {
      await prune(disk, directory, this.#segments);
    } catch (thrown) {
      // Leftover files are harmless, and the next snapshot retries.
      logger.warn("log.prune_failed", { directory, error: messageOf(thrown) });
    }
  }

  close(): Promise<void> {
    return this.#segment.file.close();
  }

  /**
   * Segments are preallocated, so this runs out of space only on a copy-on-write file system. The range is then zeroed
   * again, or recovery would report it as corruption.
   */
  async #writeFrame(segment: Segment, bytes: Uint8Array): Promise<void> {
    const { failStop } = this.#options;
    try {
      await segment.file.writeDurably(bytes, segment.offset);
    } catch (thrown) {
      if (!isDiskFull(thrown)) throw failStop.fail(thrown);
      try {
        await segment.file.write(new Uint8Array(bytes.length), segment.offset);
        await segment.file.sync();
      } catch (second) {
        throw failStop.fail(second);
      }
      throw thrown;
    }
  }

  /** Rolls over to a new segment. @throws ClusterduckError DISK_FULL (no effect) or DISK_FAILED. */
  async #roll(bodyBytes: number, { hardState, firstIndex }: SegmentStart): Promise<void> {
    const { disk, directory, memberId, clusterId, segmentBytes, failStop } = this.#options;
    const bytes = segmentBytesFor(bodyBytes, segmentBytes);
    const sequence = this.#segment.name.sequence + 1;
    let next: Segment;
    try {
      await this.#requireSpace(bytes);
      next = await createSegment({
        disk,
        directory,
        header: { memberId, clusterId, sequence, firstIndex },
        hardState,
        records: [],
        chainCrc: this.#segment.chainCrc,
        bytes,
      });
    } catch (thrown) {
      throw failStop.failUnlessFull(thrown);
    }
    const previous = this.#segment;
    this.#segment = next;
    this.#segments.push(next.name);
    // The previous segment is fully synced, so a failed close loses nothing.
    await previous.file.close().catch(() => undefined);
  }

  async #requireSpace(bytes: number): Promise<void> {
    const { disk, directory, reserveBytes: reserve } = this.#options;
    const free = await disk.freeBytes(directory);
    if (free >= bytes + reserve) return;
    throw new ClusterduckError(
      "DISK_FULL",
      `Cannot extend the log in "${directory}": ${formatBytes(free)} free, ${formatBytes(bytes + reserve)} needed (including ${formatBytes(reserve)} reserved for snapshots)`,
      {
        hint: "Free space on that file system. The coordinator then accepts changes again without a restart",
      },
    );
  }
}

/**
 * Blocks all writes after the first failed write or sync. The disk's content is then unknown, and the kernel may have
 * dropped the dirty pages, so a retry could falsely report success.
 */
export class FailStop {
  readonly #directory: string;
  readonly #logger: Logger;
  #failure: ClusterduckError | null = null;

  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  get failure(): ClusterduckError | null {
    return this.#failure;
  }

  /** Records the failure and returns the error to throw. */
  fail(thrown: unknown): ClusterduckError {
    const failure = new ClusterduckError("DISK_FAILED", messageOf(thrown), {
      cause: thrown,
      hint: "Repair the disk or free space on it, then restart the coordinator. No acknowledged change is lost",
    });
    this.#failure ??= failure;
    this.#logger.error("log.failed", { directory: this.#directory, error: failure });
    return failure;
  }

  /** Like `fail`, but returns DISK_FULL as is. Only for operations that change nothing if they run out of space. */
  failUnlessFull(thrown: unknown): unknown {
    return isDiskFull(thrown) ? thrown : this.fail(thrown);
  }

  /** @throws ClusterduckError DISK_FAILED after a failure. */
  throwIfFailed(): void {
    const failure = this.#failure;
    if (failure === null) return;
    const message = `Cannot write to the log after an earlier failure: ${failure.message}`;
    throw new ClusterduckError("DISK_FAILED", message, { cause: failure, hint: failure.hint });
  }
}

/** If the latest snapshot is damaged, the previous one and the log after it can replace it. */
const RETAINED_SNAPSHOTS = 2;

/**
 * Deletes all but the latest snapshots, and the segments that the oldest remaining snapshot covers.
 * @param segments Oldest first. Deleted segments are removed from this array, even if a later deletion fails.
 * @throws ClusterduckError DISK_FAILED, which only leaves obsolete files behind.
 */
async function prune(disk: Disk, directory: string, segments: SegmentName[]): Promise<void> {
  const snapshots = listSnapshots(await disk.list(directory));
  const retained = snapshots.slice(-RETAINED_SNAPSHOTS);
  const coveredIndex = retained.length < RETAINED_SNAPSHOTS ? 0 : (retained[0]?.last.index ?? 0);
  for (const snapshot of snapshots.slice(0, -RETAINED_SNAPSHOTS)) {
    await disk.remove(join(directory, snapshot.file));
  }
  // A segment is obsolete once the next one starts at or before the first entry that is still needed.
  for (;;) {
    const [first, second] = segments;
    if (first === undefined || second === undefined || second.firstIndex > coveredIndex + 1) break;
    await disk.remove(join(directory, first.file));
    segments.shift();
  }
  await disk.syncDirectory(directory);
}
