/** Lists the keys of a server that accepts no writes, in batches whose values fit into a small reply buffer. */
import { createHash } from "node:crypto";
import { assertNoErrors } from "./binary-connection.js";
import type { BinaryConnection } from "./binary-connection.js";

export type ScannedKey = {
  readonly name: Buffer;
  /** Unix milliseconds. Infinity if the key does not expire, and in the past if it does not exist. */
  readonly expiresAtMs: number;
  /** The memory that the key takes in Redis. Null if the key does not exist, or MEMORY USAGE is not allowed. */
  readonly bytes: number | null;
};

type KeyBatch = { readonly database: number; readonly keys: readonly ScannedKey[] };

const KEYS_PER_SCAN = 256;
/** Redis buffers all replies of a pipeline, so a batch has this size at most, or a single key. */
const BATCH_BYTES = 2 ** 20;
const UNKNOWN_KEY_BYTES = BATCH_BYTES / 8;
/** SCAN repeats keys only from the buckets it has just visited, so a short memory removes all duplicates. */
const RECENT_KEYS = 20_000;
const REMEMBERED_NAME_BYTES_MAX = 63;

/** The batch's database is selected while the caller handles it. */
export async function* scanKeys(server: BinaryConnection): AsyncIterable<KeyBatch> {
  for (const field of (await server.info()).keys()) {
    if (!/^db\d+$/.test(field)) continue;
    const database = Number(field.slice("db".length));
    await server.call("SELECT", database);
    for await (const names of scanNames(server))
      for (const keys of splitBySize(await inspectKeys(server, names, "exact"))) yield { database, keys };
  }
}

/** An exact size takes time in proportion to a key's elements, so a primary is only asked for an estimate. */
export async function inspectKeys(
  server: BinaryConnection,
  names: readonly Buffer[],
  size: "exact" | "estimated",
): Promise<readonly ScannedKey[]> {
  const samples = size === "exact" ? 0 : 64;
  const sizes = await server.pipeline(names.map((name) => ["MEMORY", "USAGE", name, "SAMPLES", samples]));
  const ttls = assertNoErrors(await server.pipeline(names.map((name) => ["PTTL", name])));
  const nowMs = Date.now();
  return names.map((name, index) => {
    const [ttlMs, bytes] = [Number(ttls[index]), sizes[index]];
    return {
      name,
      expiresAtMs: ttlMs === -1 ? Infinity : nowMs + ttlMs,
      bytes: typeof bytes === "number" ? bytes : null,
    };
  });
}

async function* scanNames(server: BinaryConnection): AsyncIterable<readonly Buffer[]> {
  let [recent, older] = [new Set<string>(), new Set<string>()];
  let [cursor, count] = ["0", 1];
  do {
    const [next, names] = (await server.call("SCAN", cursor, "COUNT", count)) as [Buffer, Buffer[]];
    yield names.filter((name) => {
      const id =
        name.length > REMEMBERED_NAME_BYTES_MAX
          ? createHash("sha256").update(name).digest("hex")
          : name.toString("latin1");
      const isNew = !recent.has(id) && !older.has(id);
      recent.add(id);
      return isNew;
    });
    if (recent.size >= RECENT_KEYS) [recent, older] = [new Set(), recent];
    cursor = String(next);
    count = nextPageSize(count, names);
  } while (cursor !== "0");
}

/** How many elements to request after `page`. Pages grow only while their elements are small. */
export function nextPageSize(count: number, page: readonly Buffer[]): number {
  const bytes = page.reduce((sum, { length }) => sum + length, 1);
  return Math.min(KEYS_PER_SCAN, 4 * count, Math.ceil((count * BATCH_BYTES) / bytes));
}

function* splitBySize(keys: readonly ScannedKey[]): Iterable<readonly ScannedKey[]> {
  let [start, total] = [0, 0];
  for (const [index, key] of keys.entries()) {
    const bytes = key.bytes ?? UNKNOWN_KEY_BYTES;
    total += bytes;
    if (total <= BATCH_BYTES || index === start) continue;
    yield keys.slice(start, index);
    [start, total] = [index, bytes];
  }
  if (start < keys.length) yield keys.slice(start);
}
