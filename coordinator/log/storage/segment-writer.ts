import { join } from "node:path";
import type { Clock } from "../../../common/clock.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logger.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { HardState } from "../raft/entry.js";
import { isDiskFull } from "./disk.js";
import type { Disk } from "./disk.js";
import { encodeFrame, frameBytes } from "./frame.js";
import { encodeRecord } from "./record.js";
import type { LogRecord } from "./record.js";
import { createSegment, segmentBytesFor } from "./segment.js";
import type { Segment, SegmentName } from "./segment.js";
import { listSnapshots } from "./snapshot-file.js";

/** A sync that takes longer is worth a line. */
const SLOW_SYNC_MS = 500;

type SegmentWriterParts = {
  readonly directory: string;
  readonly memberId: string;
  readonly clusterId: string;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failStop: FailStop;
  /** Usual size of a segment. */
  readonly segmentBytes: number;
  /** Left free when a segment is made. */
  readonly reserveBytes: number;
};

/** What a new segment begins with: by it the log can be read without the segments before. */
type SegmentStart = { readonly hardState: HardState; readonly firstIndex: number };

/** The end of the write-ahead log, where frames are written, and the segments that it consists of. */
export class SegmentWriter {
  readonly #parts: SegmentWriterParts;
  #segment: Segment;
  /** The open one is the last. */
  readonly #segments: SegmentName[];

  constructor(parts: SegmentWriterParts, segment: Segment, segments: readonly SegmentName[]) {
    this.#parts = parts;
    this.#segment = segment;
    this.#segments = [...segments];
  }

  /** Bytes of all segments, most of which may still be zeros. */
  get bytes(): number {
    return (this.#segments.length - 1) * this.#parts.segmentBytes + this.#segment.offset;
  }

  /**
   * Makes records durable as one frame, with one write and one sync.
   * @param start of a new segment, where the open one has no room for them.
   * @throws ClusterduckError DISK_FULL: nothing happened; DISK_FAILED: the outcome is unknown.
   */
  async write(records: readonly LogRecord[], start: SegmentStart): Promise<void> {
    const encoded = records.map(encodeRecord);
    const bodyBytes = encoded.reduce((sum, record) => sum + record.length, 0);
    if (this.#segment.offset + frameBytes(bodyBytes) > this.#segment.bytes)
      await this.#roll(bodyBytes, start);
    const segment = this.#segment;
    const { clock, logger } = this.#parts;
    const frame = encodeFrame(encoded, segment.chain);
    const startedAtMs = clock.monotonicMs();
    await this.#put(segment, frame.bytes);
    const syncMs = clock.monotonicMs() - startedAtMs;
    if (syncMs > SLOW_SYNC_MS) {
      logger.warn("log.sync_slow", { durationMs: Math.round(syncMs), path: segment.path });
    }
    this.#segment = { ...segment, offset: segment.offset + frame.bytes.length, chain: frame.chain };
  }

  /** Lets go of what the newest snapshots replace. */
  async prune(): Promise<void> {
    const { disk, directory, logger } = this.#parts;
    try {
      await prune(disk, directory, this.#segments);
    } catch (thrown) {
      // What should be gone is merely still there; the next snapshot tries again.
      logger.warn("log.prune_failed", { directory, error: messageOf(thrown) });
    }
  }

  close(): Promise<void> {
    return this.#segment.file.close();
  }

  /**
   * Segments have their space from the beginning, so this fails for want of space only where the file
   * system copies on write. The place is made zero again then, or a restart would take it for damage.
   */
  async #put(segment: Segment, bytes: Uint8Array): Promise<void> {
    const { failStop } = this.#parts;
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

  /** Begins a new segment. @throws ClusterduckError DISK_FULL before anything was written, or DISK_FAILED. */
  async #roll(bodyBytes: number, { hardState, firstIndex }: SegmentStart): Promise<void> {
    const { disk, directory, memberId, clusterId, segmentBytes, failStop } = this.#parts;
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
        chain: this.#segment.chain,
        bytes,
      });
    } catch (thrown) {
      throw failStop.failUnlessFull(thrown);
    }
    const previous = this.#segment;
    this.#segment = next;
    this.#segments.push(next.name);
    // Everything in it is synced: failing to close it loses nothing.
    await previous.file.close().catch(() => undefined);
  }

  async #requireSpace(bytes: number): Promise<void> {
    const { disk, directory, reserveBytes: reserve } = this.#parts;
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
 * After a failed write or sync nobody knows what is on the disk, and the kernel may forget what it could not write:
 * another attempt would seem to succeed. So the first failure is the last write.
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

  /** From now on nothing may be written. Returns what is to be thrown. */
  fail(thrown: unknown): ClusterduckError {
    const failure = new ClusterduckError("DISK_FAILED", messageOf(thrown), {
      cause: thrown,
      hint: "Repair the disk or free space on it, then restart the coordinator. No acknowledged change is lost",
    });
    this.#failure ??= failure;
    this.#logger.error("log.failed", { directory: this.#directory, error: failure });
    return failure;
  }

  /** As `fail`, but a full disk is no failure where it has left everything as it was: that is thrown as it is. */
  failUnlessFull(thrown: unknown): unknown {
    return isDiskFull(thrown) ? thrown : this.fail(thrown);
  }

  /** @throws ClusterduckError DISK_FAILED after a failure. */
  refuseAfterFailure(): void {
    const failure = this.#failure;
    if (failure === null) return;
    const message = `Cannot write to the log after an earlier failure: ${failure.message}`;
    throw new ClusterduckError("DISK_FAILED", message, {
      cause: failure,
      ...(failure.hint === undefined ? {} : { hint: failure.hint }),
    });
  }
}

/** A damaged newest snapshot can be replaced by the one before and the log after that. */
const SNAPSHOTS_KEPT = 2;

/**
 * Removes snapshots but the newest ones, and segments that even the oldest of those replaces.
 * @param segments oldest first; those that are removed leave the list, also when a later one cannot be.
 * @throws ClusterduckError DISK_FAILED: what should be gone is merely still there.
 */
async function prune(disk: Disk, directory: string, segments: SegmentName[]): Promise<void> {
  const snapshots = listSnapshots(await disk.list(directory));
  const kept = snapshots.slice(-SNAPSHOTS_KEPT);
  const oldest = kept.length < SNAPSHOTS_KEPT ? 0 : (kept[0]?.last.index ?? 0);
  for (const snapshot of snapshots.slice(0, -SNAPSHOTS_KEPT)) {
    await disk.remove(join(directory, snapshot.file));
  }
  // A segment is needed as long as the next one does not begin at or before the first entry needed.
  for (;;) {
    const [first, second] = segments;
    if (first === undefined || second === undefined || second.firstIndex > oldest + 1) break;
    await disk.remove(join(directory, first.file));
    segments.shift();
  }
  await disk.syncDirectory(directory);
}
