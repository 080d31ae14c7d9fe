/**
 * Reads a server's dataset as an RDB file. A fenced server refuses SYNC, and its own files are usually not readable
 * for us, so the file is assembled from DUMP payloads, which use the RDB encoding.
 * Source: https://redis.io/docs/latest/commands/dump/
 */
import { parseInfo } from "./info-text.js";
import type { RedisConnection } from "./resp/connection.js";
import { encodeRequest } from "./resp/encode-command.js";
import { ReplyError } from "./resp/reply-reader.js";

/** The connection must decode replies as latin1, which keeps every byte. */
type BinaryConnection = Pick<RedisConnection, "send" | "sendBytes">;

const OPCODE = { expiresAtMs: 0xfc, selectDatabase: 0xfe, end: 0xff } as const;
/** A payload ends with the RDB version (2 bytes) and a checksum (8 bytes). */
const FOOTER_BYTES = 10;
/** From this RDB version on, the file has Valkey's header. */
const VALKEY_VERSION = 80;
const OLDEST_VERSION = 9;
const KEYS_PER_SCAN = "100";
/** SCAN repeats keys only from the buckets it has just visited, so a short memory removes all duplicates. */
const RECENT_KEYS = 50_000;

/** Yields the file in pieces. The server must not accept writes meanwhile. @throws as `RedisConnection.send`. */
export async function* exportDataset(
  connection: BinaryConnection,
  nowMs: () => number,
): AsyncIterable<Buffer> {
  let hasHeader = false;
  for await (const { bytes, version } of readChunks(connection, nowMs)) {
    if (!hasHeader) yield header(version);
    hasHeader = true;
    yield bytes;
  }
  if (!hasHeader) yield header(OLDEST_VERSION);
  // Redis does not verify a checksum of zero.
  yield Buffer.concat([Buffer.of(OPCODE.end), Buffer.alloc(8)]);
}

type RdbChunk = { readonly bytes: Buffer; readonly version: number };

async function* readChunks(connection: BinaryConnection, nowMs: () => number): AsyncIterable<RdbChunk> {
  const functions = await connection.send("FUNCTION", ["DUMP"]).catch((thrown: unknown) => {
    // Redis 6 has no functions, and the keys matter more than an ACL that forbids this command.
    if (thrown instanceof ReplyError) return null;
    throw thrown;
  });
  if (typeof functions === "string") yield withoutFooter(functions);
  for (const section of parseInfo(String(await connection.send("INFO", ["keyspace"]))).keys()) {
    const database = section.slice("db".length);
    await connection.send("SELECT", [database]);
    for await (const keys of scan(connection)) {
      const entries = (await Promise.all(keys.map((key) => readEntry(connection, key, nowMs)))).flat();
      const [first] = entries;
      if (first === undefined) continue;
      const select = [Buffer.of(OPCODE.selectDatabase), encodeLength(Number(database))];
      yield {
        bytes: Buffer.concat([...select, ...entries.map(({ bytes }) => bytes)]),
        version: first.version,
      };
    }
  }
}

async function* scan(connection: BinaryConnection): AsyncIterable<readonly string[]> {
  let [recent, older] = [new Set<string>(), new Set<string>()];
  let cursor = "0";
  do {
    const reply = await connection.send("SCAN", [cursor, "COUNT", KEYS_PER_SCAN]);
    const [next, keys] = reply as readonly [string, readonly string[]];
    const unseen = [...new Set(keys)].filter((key) => !recent.has(key) && !older.has(key));
    for (const key of unseen) recent.add(key);
    if (recent.size >= RECENT_KEYS) [recent, older] = [new Set(), recent];
    yield unseen;
    cursor = next;
  } while (cursor !== "0");
}

/** Reads one key as an RDB entry. Returns an empty list if the key has expired. */
async function readEntry(
  connection: BinaryConnection,
  key: string,
  nowMs: () => number,
): Promise<readonly RdbChunk[]> {
  const [ttlMs, payload] = await Promise.all(
    ["PTTL", "DUMP"].map((name) => connection.sendBytes(encodeRequest(name, [key], "latin1"))),
  );
  if (typeof payload !== "string") return [];
  const { bytes, version } = withoutFooter(payload);
  const expiry = Buffer.alloc(Number(ttlMs) >= 0 ? 9 : 0, OPCODE.expiresAtMs);
  if (expiry.length > 0) expiry.writeBigUInt64LE(BigInt(Math.round(nowMs() + Number(ttlMs))), 1);
  // A payload is the type byte and the value. In a file the key comes between them.
  const parts = [
    expiry,
    bytes.subarray(0, 1),
    encodeLength(key.length),
    Buffer.from(key, "latin1"),
    bytes.subarray(1),
  ];
  return [{ bytes: Buffer.concat(parts), version }];
}

function withoutFooter(payload: string): RdbChunk {
  const bytes = Buffer.from(payload, "latin1");
  return {
    bytes: bytes.subarray(0, -FOOTER_BYTES),
    version: bytes.readUInt16LE(bytes.length - FOOTER_BYTES),
  };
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
