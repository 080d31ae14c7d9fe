import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { ClusterduckError } from "../../../common/errors.js";
import { voterIds } from "../raft/membership/membership.js";
import type { Membership } from "../raft/membership/membership.js";
import type { LogPosition, LogSnapshot, ByteChunks } from "../replicated-log.js";
import { createPendingFile } from "./disk.js";
import type { Disk, DiskFile, DiskReader, PendingFile } from "./disk.js";
import { newerFormatError } from "../log-errors.js";

/*
 * The snapshot file format: "DUCKSNAP", header length u32, header crc u32, header (JSON), then chunks of length u32,
 * crc u32, data. A final chunk of length 0 carries the crc of all data.
 */
const MAGIC = Buffer.from("DUCKSNAP");
const VERSION = 1;
/** Small enough to report the offset of damage with useful precision. */
const CHUNK_BYTES = 1024 * 1024;
const HEADER_BYTES_MAX = 32 * 1024 * 1024;
/** Digits reserved in the header for the data size, which is known only after the data is written. */
const SIZE_DIGITS = 16;

/** `memberId` is the coordinator that wrote the snapshot, `clusterId` its tier, and `bytes` the size of the data. */
export type SnapshotHeader = {
  readonly version: number;
  readonly memberId: string;
  readonly clusterId: string;
  readonly last: LogPosition;
  /** Voting members as of `last`. */
  readonly members: readonly string[];
  /** All members as of `last`. Absent in snapshots from releases without Raft. */
  readonly membership?: Membership;
  readonly bytes: number;
  /** Unix time in milliseconds. Informational only. */
  readonly createdAtMs: number;
};

/** The header fields that describe a membership. */
export function headerMembers(
  membership: Membership,
): Required<Pick<SnapshotHeader, "members" | "membership">> {
  return { members: voterIds(membership), membership };
}

/** The snapshot's membership. Falls back to `members` for a snapshot from a release without Raft. */
export function membersOf({ membership, members }: SnapshotHeader): Membership {
  return membership ?? members.map((id) => ({ id, role: "voter", address: "" }));
}

export type SnapshotName = { readonly file: string; readonly last: LogPosition };

/** The header fields that the caller supplies. */
type SnapshotOrigin = Omit<SnapshotHeader, "version" | "bytes">;

/** A verified snapshot file. Each iteration over `data` reads and verifies the file again. */
export type SnapshotFile = LogSnapshot & {
  readonly header: SnapshotHeader;
  /** CRC-32 of the data. */
  readonly checksum: number;
};

type Intact = { readonly isIntact: true } & Pick<SnapshotFile, "header" | "checksum">;
type Damaged = { readonly isIntact: false; readonly offset: number; readonly found: string };

export function snapshotFileName(last: LogPosition): string {
  return `snapshot-${String(last.index).padStart(16, "0")}-${last.term}.snap`;
}

export function parseSnapshotFile(file: string): SnapshotName | null {
  const match = /^snapshot-(\d{16})-(\d+)\.snap$/.exec(file);
  if (match === null) return null;
  return { file, last: { index: Number(match[1]), term: Number(match[2]) } };
}

/**
 * Streams a snapshot to a temporary file in the data directory.
 * @throws ClusterduckError DISK_FULL, DISK_FAILED, or an error from `data`. No file is left behind.
 */
export function stageSnapshotFile(
  disk: Disk,
  directory: string,
  origin: SnapshotOrigin,
  data: ByteChunks,
): Promise<PendingFile> {
  const fill = async (file: DiskFile): Promise<void> => {
    let at = encodeHeader(origin, 0).length;
    let bytes = 0;
    for await (const chunk of encodeChunks(data)) {
      await file.write(chunk, at);
      at += chunk.length;
      bytes += chunk.readUInt32BE(0);
    }
    await file.write(encodeHeader(origin, bytes), 0);
  };
  return createPendingFile(
    disk,
    snapshotPath(directory, origin.last),
    fill,
    `.${randomBytes(4).toString("hex")}`,
  );
}

/** Encodes a snapshot file for export, in pieces of up to about 1 MiB. Iterates over `data` twice. */
export async function* encodeSnapshot(origin: SnapshotOrigin, data: ByteChunks): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const piece of data) bytes += piece.length;
  yield encodeHeader(origin, bytes);
  yield* encodeChunks(data);
}

/** Verifies and opens a snapshot. It and `data` throw like `checkSnapshotFile`, or LOG_CORRUPT on damage. */
export async function readSnapshotFile(disk: Disk, path: string): Promise<SnapshotFile> {
  const checked = await checkSnapshotFile(disk, path);
  if (!checked.isIntact) throw snapshotCorruptError(path, checked);
  const { header, checksum } = checked;
  async function* read(): AsyncGenerator<Uint8Array> {
    const end = yield* scan(disk, path);
    if (!end.isIntact) throw snapshotCorruptError(path, end);
    if (end.checksum !== checksum)
      throw snapshotCorruptError(path, damaged(0, "data that changed while it was being read"));
  }
  return { last: header.last, header, checksum, data: { [Symbol.asyncIterator]: read } };
}

/** Verifies all checksums. @throws ClusterduckError DISK_FAILED, VERSION_UNSUPPORTED (a newer format). */
export async function checkSnapshotFile(disk: Disk, path: string): Promise<Intact | Damaged> {
  const chunks = scan(disk, path);
  for (;;) {
    const step = await chunks.next();
    if (step.done === true) return step.value;
  }
}

export function snapshotCorruptError(
  path: string,
  damage: { readonly offset: number; readonly found: string },
  hint = "Restore another snapshot: duck-coordinator snapshot restore FILE",
): ClusterduckError {
  return new ClusterduckError(
    "LOG_CORRUPT",
    `Snapshot "${path}" is damaged at offset ${damage.offset}: found ${damage.found}`,
    { hint },
  );
}

/** Yields the data chunks up to the first damage, then returns the result of the verification. */
async function* scan(disk: Disk, path: string): AsyncGenerator<Uint8Array, Intact | Damaged> {
  const file = await disk.openReader(path);
  try {
    const prefix = await file.read(16);
    if (prefix.length < 16 || !prefix.subarray(0, 8).equals(MAGIC)) return damaged(0, "no snapshot header");
    const length = prefix.readUInt32BE(8);
    const json = await file.read(Math.min(length, HEADER_BYTES_MAX));
    if (json.length < length) return damaged(8, `a header of ${length} bytes, which is too long`);
    if (crc32(json) !== prefix.readUInt32BE(12)) return damaged(16, "a header with a wrong checksum");
    if (length === 0) return damaged(8, "an empty header");
    return yield* scanChunks(file, decodeHeader(json), 16 + length);
  } finally {
    await file.close();
  }
}

function decodeHeader(json: Buffer): SnapshotHeader {
  const header = JSON.parse(json.toString()) as SnapshotHeader;
  if (header.version <= VERSION) return header;
  throw newerFormatError(
    `Cannot read the snapshot: it has format ${header.version}, and this version supports formats up to ${VERSION}`,
  );
}

async function* scanChunks(
  file: DiskReader,
  header: SnapshotHeader,
  offset: number,
): AsyncGenerator<Uint8Array, Intact | Damaged> {
  let [at, bytes, checksum] = [offset, 0, 0];
  for (;;) {
    const prefix = await file.read(8);
    if (prefix.length < 8) return damaged(at, "the end of the file in the middle of the data");
    const [length, crc] = [prefix.readUInt32BE(0), prefix.readUInt32BE(4)];
    if (length === 0) {
      if (bytes !== header.bytes) return damaged(at, `${bytes} bytes of data instead of ${header.bytes}`);
      if (checksum !== crc) return damaged(at, "a wrong checksum for the whole file");
      if ((await file.read(1)).length > 0) return damaged(at + 8, "extra bytes after the end");
      return { isIntact: true, header, checksum };
    }
    if (length > CHUNK_BYTES) return damaged(at, `a chunk of ${length} bytes, which is too long`);
    const chunk = await file.read(length);
    if (chunk.length < length) return damaged(at, `only ${chunk.length} of a chunk's ${length} bytes`);
    if (crc32(chunk) !== crc) return damaged(at, `a chunk of ${length} bytes with a wrong checksum`);
    [at, bytes, checksum] = [at + 8 + length, bytes + length, crc32(chunk, checksum)];
    yield chunk;
  }
}

function damaged(offset: number, found: string): Damaged {
  return { isIntact: false, offset, found };
}

export function listSnapshots(files: readonly string[]): readonly SnapshotName[] {
  return files
    .map(parseSnapshotFile)
    .filter((name) => name !== null)
    .sort((a, b) => a.last.index - b.last.index || a.last.term - b.last.term);
}

export function snapshotPath(directory: string, last: LogPosition): string {
  return join(directory, snapshotFileName(last));
}

/** Pads with spaces, so that the header's length does not depend on `bytes`. */
function encodeHeader(origin: SnapshotOrigin, bytes: number): Buffer {
  const header: SnapshotHeader = { version: VERSION, bytes, ...origin };
  const json = Buffer.from(JSON.stringify(header) + " ".repeat(SIZE_DIGITS - String(bytes).length));
  return Buffer.concat([MAGIC, encodePrefix(json.length, crc32(json)), json]);
}

async function* encodeChunks(data: ByteChunks): AsyncGenerator<Buffer> {
  let totalCrc = 0;
  for await (const piece of data) {
    for (let at = 0; at < piece.length; at += CHUNK_BYTES) {
      const chunk = piece.subarray(at, at + CHUNK_BYTES);
      totalCrc = crc32(chunk, totalCrc);
      yield Buffer.concat([encodePrefix(chunk.length, crc32(chunk)), chunk]);
    }
  }
  yield encodePrefix(0, totalCrc);
}

function encodePrefix(length: number, crc: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32BE(length, 0);
  bytes.writeUInt32BE(crc, 4);
  return bytes;
}
