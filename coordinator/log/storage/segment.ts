/** Segment files of the write-ahead log: naming, creation and parsing. */
import { join } from "node:path";
import { messageOf } from "../../../common/errors.js";
import { newerFormatError } from "../log-errors.js";
import type { HardState } from "../raft/entry.js";
import { createAtomically } from "./disk.js";
import type { Disk, DiskFile } from "./disk.js";
import { encodeFrame, frameBytes, readFrames } from "./frame.js";
import type { FrameEnd } from "./frame.js";
import { decodeRecords, encodeRecord } from "./record.js";
import type { LogRecord, SegmentHeader } from "./record.js";

/**
 * The segment format version. Raise it when older releases must not read the new format. Format 1 is from releases
 * without Raft and records no membership. Format 2 is the log of a Raft member.
 */
export const SEGMENT_VERSION = 2;
/** Space allowed for a segment's first frame, which contains the member ID and the tier ID. */
const HEADER_RESERVE_BYTES = 2048;
const ZEROS = Buffer.alloc(1024 * 1024);

export type SegmentName = { readonly file: string; readonly sequence: number; readonly firstIndex: number };

/** A segment's records, and what follows its last valid frame. */
export type SegmentContent = {
  readonly name: SegmentName;
  readonly bytes: number;
  /** Null if the header is unreadable, in which case `end` gives the reason. */
  readonly header: SegmentHeader | null;
  readonly records: readonly LogRecord[];
  readonly end: FrameEnd;
};

/** An open segment. The next frame is written at `offset`, and stores `chainCrc`, the previous frame's header crc. */
export type Segment = {
  readonly name: SegmentName;
  readonly path: string;
  readonly file: DiskFile;
  readonly bytes: number;
  offset: number;
  chainCrc: number;
};

export function segmentFileName(sequence: number, firstIndex: number): string {
  return `${String(sequence).padStart(10, "0")}-${String(firstIndex).padStart(16, "0")}.wal`;
}

export function parseSegmentFile(file: string): SegmentName | null {
  const match = /^(\d{10})-(\d{16})\.wal$/.exec(file);
  if (match === null) return null;
  return { file, sequence: Number(match[1]), firstIndex: Number(match[2]) };
}

type CreateSegmentOptions = {
  readonly disk: Disk;
  readonly directory: string;
  readonly header: Omit<SegmentHeader, "version">;
  readonly hardState: HardState;
  /** Additional records for the segment's first frame. */
  readonly records: readonly LogRecord[];
  /** The header crc of the previous segment's last frame, or 0 for the first segment. */
  readonly chainCrc: number;
  readonly bytes: number;
};

/**
 * Creates a segment atomically. It is preallocated with zeros and synced, so that appends need no new disk space and
 * everything after the last frame is known to be zero.
 * @throws ClusterduckError DISK_FULL (no file is left behind) or DISK_FAILED.
 */
export async function createSegment(options: CreateSegmentOptions): Promise<Segment> {
  const { disk, directory, header } = options;
  const name = segmentFileName(header.sequence, header.firstIndex);
  const path = join(directory, name);
  const first = encodeFrame(
    [
      encodeRecord({ kind: "header", header: { version: SEGMENT_VERSION, ...header } }),
      encodeRecord({ kind: "hardState", hardState: options.hardState }),
      ...options.records.map(encodeRecord),
    ],
    options.chainCrc,
  );
  await createAtomically(disk, path, async (file) => {
    for (let at = 0; at < options.bytes; at += ZEROS.length) {
      await file.write(ZEROS.subarray(0, Math.min(ZEROS.length, options.bytes - at)), at);
    }
    await file.write(first.bytes, 0);
  });
  return {
    name: { file: name, sequence: header.sequence, firstIndex: header.firstIndex },
    path,
    file: await disk.open(path, "update"),
    bytes: options.bytes,
    offset: first.bytes.length,
    chainCrc: first.chainCrc,
  };
}

/** Holds slightly more than one second of writes at full load. Creating a segment takes about 20 ms. */
export const SEGMENT_BYTES = 8 * 1024 * 1024;

/** The size of a segment that can hold a frame with `bodyBytes`, and at least `usualBytes`. */
export function segmentBytesFor(bodyBytes: number, usualBytes: number): number {
  return Math.max(usualBytes, Math.ceil((frameBytes(bodyBytes) + HEADER_RESERVE_BYTES) / 4096) * 4096);
}

/**
 * Parses a segment. The caller decides whether a torn or corrupt end is acceptable.
 * @throws ClusterduckError VERSION_UNSUPPORTED if a newer version wrote it.
 */
export function readSegment(
  path: string,
  name: SegmentName,
  bytes: Uint8Array,
  chainCrc: number | null,
): SegmentContent {
  // The oldest segment's predecessor is deleted, so trust the chain crc stored in its first frame.
  const firstChainCrc =
    chainCrc ?? (bytes.length >= 16 ? new DataView(bytes.buffer, bytes.byteOffset).getUint32(12) : 0);
  const { frames, end } = readFrames(bytes, 0, firstChainCrc);
  const records: LogRecord[] = [];
  for (const frame of frames) {
    try {
      for (const record of decodeRecords(frame.body)) records.push(record);
    } catch (thrown) {
      throw newerFormatError(
        `Cannot read log segment "${path}" at offset ${frame.offset}: ${messageOf(thrown)}`,
      );
    }
  }
  const first = records[0];
  const header = first?.kind === "header" ? first.header : null;
  if (header !== null && header.version > SEGMENT_VERSION) {
    throw newerFormatError(
      `Cannot read log segment "${path}" at offset 0: it has format ${header.version}, and this version supports formats up to ${SEGMENT_VERSION}`,
    );
  }
  return { name, bytes: bytes.length, header, records, end };
}
