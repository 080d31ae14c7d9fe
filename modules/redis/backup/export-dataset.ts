/**
 * Writes a server's dataset as an RDB file. A fenced server refuses SYNC, and its own files are usually not readable
 * for us, so the file is assembled from DUMP payloads, which use the RDB encoding.
 * Source: https://redis.io/docs/latest/commands/dump/
 */
import type { PieceSink } from "../../../common/redis/resp/reply-reader.js";
import type { BackupFile } from "./backup-file.js";
import { assertNoErrors } from "./binary-connection.js";
import type { BinaryConnection } from "./binary-connection.js";
import { scanKeys } from "./scan-keys.js";
import type { ScannedKey } from "./scan-keys.js";

const OPCODE = { expiresAtMs: 0xfc, selectDatabase: 0xfe, end: 0xff } as const;
/** A payload ends with the RDB version (2 bytes) and a checksum (8 bytes). */
const FOOTER_BYTES = 10;
/** From this RDB version on, the file has Valkey's header. */
const VALKEY_VERSION = 80;
const OLDEST_VERSION = 9;

/** Values go from the socket to the file piece by piece. The server must not accept writes meanwhile. */
export async function exportDataset(
  server: BinaryConnection,
  file: BackupFile,
  onKeys: (count: number) => Promise<void>,
): Promise<void> {
  const footer = Buffer.alloc(FOOTER_BYTES);
  footer.writeUInt16LE(OLDEST_VERSION);
  const appendPayload: PieceSink = (piece, offset, length) => {
    const footerAt = length - FOOTER_BYTES - offset;
    if (footerAt > 0) file.append(piece.subarray(0, footerAt));
    if (footerAt < piece.length) piece.copy(footer, Math.max(0, -footerAt), Math.max(0, footerAt));
  };
  file.append(header(OLDEST_VERSION));
  // An error is ignored: Redis 6 has no functions, and the keys matter more than an ACL that forbids this command.
  await server.pipeline([["FUNCTION", "DUMP"]], (_index, ...piece) => appendPayload(...piece));
  for await (const { database, keys } of scanKeys(server)) {
    file.append(Buffer.concat([Buffer.of(OPCODE.selectDatabase), encodeLength(database)]));
    const dumps = keys.map(({ name }) => ["DUMP", name]);
    const replies = await server.pipeline(dumps, (index, piece, offset, length) => {
      if (offset > 0) return appendPayload(piece, offset, length);
      // A payload is the type byte and the value. In a file the key comes between them.
      const { name, expiresAtMs } = keys[index] as ScannedKey;
      if (expiresAtMs !== Infinity) file.append(encodeExpiry(expiresAtMs));
      for (const part of [piece.subarray(0, 1), encodeLength(name.length), name]) file.append(part);
      appendPayload(piece.subarray(1), 1, length);
    });
    assertNoErrors(replies);
    await onKeys(keys.length);
  }
  // Redis does not verify a checksum of zero.
  file.append(Buffer.concat([Buffer.of(OPCODE.end), Buffer.alloc(8)]));
  file.finish(header(footer.readUInt16LE()));
}

function encodeExpiry(atMs: number): Buffer {
  const bytes = Buffer.allocUnsafe(9).fill(OPCODE.expiresAtMs);
  // The latest time that Redis allows would overflow after rounding.
  bytes.writeBigInt64LE(BigInt(Math.min(atMs, 2 ** 62)), 1);
  return bytes;
}

function header(version: number): Buffer {
  const magic = version >= VALKEY_VERSION ? "VALKEY" : "REDIS";
  return Buffer.from(magic + String(version).padStart(9 - magic.length, "0"));
}

/** RDB's length encoding: one byte up to 63, otherwise a marker and 32 bits. */
function encodeLength(value: number): Buffer {
  if (value < 64) return Buffer.of(value);
  const bytes = Buffer.alloc(5, 0x80);
  bytes.writeUInt32BE(value, 1);
  return bytes;
}
