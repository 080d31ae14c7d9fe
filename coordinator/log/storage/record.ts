import type { RaftEntry, EntryKind, HardState } from "../raft/entry.js";
import type { LogPosition } from "../replicated-log.js";

/*
 * The records of the write-ahead log. A frame's body is a sequence of: type u8, length u32, content. Numbers are
 * big-endian, and indexes and terms are u64. Type 0 marks the frame's padding.
 */

/** First record of a segment. */
export type SegmentHeader = {
  readonly version: number;
  readonly memberId: string;
  /** The ID of the coordinator tier. Empty if it is not known yet. */
  readonly clusterId: string;
  readonly sequence: number;
  /** The next log index at the time the segment was created. */
  readonly firstIndex: number;
};

export type LogRecord =
  | { readonly kind: "header"; readonly header: SegmentHeader }
  | { readonly kind: "hardState"; readonly hardState: HardState }
  | { readonly kind: "entry"; readonly entry: RaftEntry }
  /** Discards the entries after this index. */
  | { readonly kind: "truncateAfter"; readonly index: number }
  /** A snapshot replaced all earlier entries. The next entry follows this position. */
  | { readonly kind: "base"; readonly position: LogPosition };

const TYPES = { header: 1, hardState: 2, entry: 3, truncateAfter: 4, base: 5 } as const;
const ENTRY_KINDS: readonly EntryKind[] = ["command", "noop", "members"];
const RECORD_HEADER_BYTES = 5;

export function encodeRecord(record: LogRecord): Uint8Array {
  switch (record.kind) {
    case "header":
      return pack(TYPES.header, [], Buffer.from(JSON.stringify(record.header)));
    case "hardState": {
      const { term, commit, vote } = record.hardState;
      return pack(TYPES.hardState, [term, commit], Buffer.from(vote ?? ""));
    }
    case "entry": {
      const { index, term, kind, payload } = record.entry;
      return pack(TYPES.entry, [index, term], [ENTRY_KINDS.indexOf(kind)], payload);
    }
    case "truncateAfter":
      return pack(TYPES.truncateAfter, [record.index]);
    case "base":
      return pack(TYPES.base, [record.position.index, record.position.term]);
  }
}

/** Decodes a frame's body. Its checksum is valid, so an error here means that a newer version wrote it. */
export function decodeRecords(body: Uint8Array): readonly LogRecord[] {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.byteLength);
  const records: LogRecord[] = [];
  // The last byte is the frame's end mark. A remainder shorter than a record header is padding.
  let at = 0;
  while (at + RECORD_HEADER_BYTES < bytes.length && bytes[at] !== 0) {
    const type = bytes.readUInt8(at);
    const from = at + RECORD_HEADER_BYTES;
    const to = from + bytes.readUInt32BE(at + 1);
    if (to >= bytes.length) throw new Error(`a record of type ${type} extends beyond its frame`);
    records.push(decodeRecord(type, bytes.subarray(from, to)));
    at = to;
  }
  return records;
}

function decodeRecord(type: number, content: Buffer): LogRecord {
  switch (type) {
    case TYPES.header:
      return { kind: "header", header: JSON.parse(content.toString()) as SegmentHeader };
    case TYPES.hardState: {
      const vote = content.toString("utf8", 16);
      return {
        kind: "hardState",
        hardState: {
          term: readU64(content, 0),
          commit: readU64(content, 8),
          vote: vote === "" ? null : vote,
        },
      };
    }
    case TYPES.entry: {
      const kind = ENTRY_KINDS[content.readUInt8(16)];
      if (kind === undefined) throw new Error(`entry kind ${content.readUInt8(16)} is unknown`);
      const payload = new Uint8Array(content.subarray(17));
      return {
        kind: "entry",
        entry: { index: readU64(content, 0), term: readU64(content, 8), kind, payload },
      };
    }
    case TYPES.truncateAfter:
      return { kind: "truncateAfter", index: readU64(content, 0) };
    case TYPES.base:
      return { kind: "base", position: { index: readU64(content, 0), term: readU64(content, 8) } };
    default:
      throw new Error(`record type ${type} is unknown`);
  }
}

/** The content of every record is some u64 numbers, followed by bytes. */
function pack(type: number, numbers: readonly number[], ...parts: readonly ArrayLike<number>[]): Uint8Array {
  let at = RECORD_HEADER_BYTES + 8 * numbers.length;
  const bytes = Buffer.allocUnsafe(parts.reduce((sum, part) => sum + part.length, at));
  bytes.writeUInt8(type, 0);
  bytes.writeUInt32BE(bytes.length - RECORD_HEADER_BYTES, 1);
  numbers.forEach((value, position) => writeU64(bytes, value, RECORD_HEADER_BYTES + 8 * position));
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

function writeU64(bytes: Buffer, value: number, at: number): void {
  bytes.writeUInt32BE(Math.floor(value / 0x1_0000_0000), at);
  bytes.writeUInt32BE(value % 0x1_0000_0000, at + 4);
}

function readU64(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) * 0x1_0000_0000 + bytes.readUInt32BE(at + 4);
}
