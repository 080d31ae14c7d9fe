import { crc32 } from "node:zlib";

/*
 * The framing of the write-ahead log. A frame is the unit of one write and one sync, so an incomplete frame
 * was never acknowledged. Frames are 8-byte aligned in a file that was zero-filled and synced in advance:
 *
 *   0  magic            u32     8  crc of the body     u32    16  crc of bytes 0..15   u32
 *   4  total length     u32    12  chain               u32    20  end of header mark   u32
 *  24  body, zeros up to a multiple of 8, of which the last byte is the end mark
 *
 * The chain is the previous frame's header crc, which reveals moved, missing and stale frames. Each 8-byte
 * word of the header and the frame's last byte are non-zero, so an unwritten sector can be detected.
 */

const MAGIC = 0x44_55_43_4b;
const HEADER_END = 0x01_0d_0a_1a;
const FRAME_END = 0xdc;
export const FRAME_HEADER_BYTES = 24;
/** The unit that a disk writes atomically. */
const SECTOR_BYTES = 512;

export type Frame = { readonly offset: number; readonly body: Uint8Array };

/** What follows the last valid frame of a file. `chainCrc` is that frame's header crc; `found` describes the damage. */
export type FrameEnd = FrameEndKind & { readonly offset: number; readonly chainCrc: number };
type FrameEndKind =
  /** Only zeros from `offset` on. */
  | { readonly kind: "clean" }
  /** A torn write. It was never acknowledged, so it is safe to discard. */
  | { readonly kind: "torn"; readonly found: string }
  /** Data that was already synced is damaged. */
  | { readonly kind: "corrupt"; readonly found: string };

export function frameBytes(bodyBytes: number): number {
  return Math.ceil((FRAME_HEADER_BYTES + bodyBytes + 1) / 8) * 8;
}

/** Encodes records as one frame. Takes the previous frame's header crc as `chainCrc`, and returns this frame's. */
export function encodeFrame(
  records: readonly Uint8Array[],
  chainCrc: number,
): { readonly bytes: Uint8Array; readonly chainCrc: number } {
  const bodyBytes = records.reduce((sum, record) => sum + record.length, 0);
  // Unlike `alloc`, this takes small buffers from a pool.
  const bytes = Buffer.allocUnsafe(frameBytes(bodyBytes)).fill(0);
  let at = FRAME_HEADER_BYTES;
  for (const record of records) {
    bytes.set(record, at);
    at += record.length;
  }
  bytes[bytes.length - 1] = FRAME_END;
  bytes.writeUInt32BE(MAGIC, 0);
  bytes.writeUInt32BE(bytes.length, 4);
  bytes.writeUInt32BE(crc32(bytes.subarray(FRAME_HEADER_BYTES)), 8);
  bytes.writeUInt32BE(chainCrc, 12);
  const next = crc32(bytes.subarray(0, 16));
  bytes.writeUInt32BE(next, 16);
  bytes.writeUInt32BE(HEADER_END, 20);
  return { bytes, chainCrc: next };
}

/** Reads frames from `offset` up to the first invalid one. The bodies include their padding. */
export function readFrames(
  file: Uint8Array,
  offset: number,
  chainCrc: number,
): { readonly frames: readonly Frame[]; readonly end: FrameEnd } {
  const bytes = Buffer.from(file.buffer, file.byteOffset, file.byteLength);
  const frames: Frame[] = [];
  let at = offset;
  let lastChainCrc = chainCrc;
  for (;;) {
    const parsed = parseFrame(bytes, at, lastChainCrc);
    if (parsed.kind !== "frame") {
      return { frames, end: { ...classifyEnd(bytes, at, parsed), offset: at, chainCrc: lastChainCrc } };
    }
    frames.push({ offset: at, body: bytes.subarray(at + FRAME_HEADER_BYTES, at + parsed.length) });
    at += parsed.length;
    lastChainCrc = parsed.chainCrc;
  }
}

type ParsedFrame =
  | { readonly kind: "frame"; readonly length: number; readonly chainCrc: number }
  | FrameEndKind;

function parseFrame(bytes: Buffer, at: number, chainCrc: number): ParsedFrame {
  const headerEnd = at + FRAME_HEADER_BYTES;
  if (isZero(bytes, at, Math.min(at + 8, bytes.length))) {
    if (isZero(bytes, at, bytes.length)) return { kind: "clean" };
    return { kind: "torn", found: "zeros where a record should begin" };
  }
  if (headerEnd > bytes.length)
    return { kind: "corrupt", found: "a record header beyond the end of the file" };
  if (!isHeader(bytes, at)) {
    if (hasUnwrittenPart(bytes, at, headerEnd)) return { kind: "torn", found: "an incomplete record header" };
    return { kind: "corrupt", found: "a damaged record header" };
  }
  const length = bytes.readUInt32BE(at + 4);
  if (at + length > bytes.length) {
    return {
      kind: "corrupt",
      found: `a record of ${length} bytes, of which the file has only ${bytes.length - at}`,
    };
  }
  const storedChainCrc = bytes.readUInt32BE(at + 12);
  if (storedChainCrc !== chainCrc) {
    return {
      kind: "corrupt",
      found: `a record that expects the previous checksum to be ${hex(storedChainCrc)} instead of ${hex(chainCrc)}`,
    };
  }
  const stored = bytes.readUInt32BE(at + 8);
  const actual = crc32(bytes.subarray(headerEnd, at + length));
  if (stored !== actual) {
    if (hasUnwrittenPart(bytes, headerEnd, at + length)) {
      return { kind: "torn", found: `a record of ${length} bytes that was only partly written` };
    }
    return {
      kind: "corrupt",
      found: `a record of ${length} bytes with checksum ${hex(actual)} instead of ${hex(stored)}`,
    };
  }
  return { kind: "frame", length, chainCrc: bytes.readUInt32BE(at + 16) };
}

/** A frame is written only after the previous one is synced, so damage before a valid frame is corruption. */
function classifyEnd(bytes: Buffer, at: number, parsed: FrameEndKind): FrameEndKind {
  if (parsed.kind !== "torn") return parsed;
  for (let next = at + 8; next + FRAME_HEADER_BYTES <= bytes.length; next += 8) {
    if (bytes.readUInt32BE(next) === MAGIC && isHeader(bytes, next)) {
      return { kind: "corrupt", found: `${parsed.found}, followed by another record at offset ${next}` };
    }
  }
  return parsed;
}

function isHeader(bytes: Buffer, at: number): boolean {
  return (
    bytes.readUInt32BE(at) === MAGIC &&
    bytes.readUInt32BE(at + 20) === HEADER_END &&
    bytes.readUInt32BE(at + 16) === crc32(bytes.subarray(at, at + 16)) &&
    bytes.readUInt32BE(at + 4) > FRAME_HEADER_BYTES &&
    bytes.readUInt32BE(at + 4) % 8 === 0
  );
}

/** Whether the part of [from, to) in any one sector is all zeros, as it is if that sector was never written. */
function hasUnwrittenPart(bytes: Buffer, from: number, to: number): boolean {
  for (let start = from; start < to;) {
    const end = Math.min(to, (Math.floor(start / SECTOR_BYTES) + 1) * SECTOR_BYTES);
    if (isZero(bytes, start, end)) return true;
    start = end;
  }
  return false;
}

const ZEROS = Buffer.alloc(4096);

function isZero(bytes: Buffer, from: number, to: number): boolean {
  for (let at = from; at < to; at += ZEROS.length) {
    const end = Math.min(to, at + ZEROS.length);
    if (bytes.compare(ZEROS, 0, end - at, at, end) !== 0) return false;
  }
  return true;
}

function hex(crc: number): string {
  return crc.toString(16).padStart(8, "0");
}
