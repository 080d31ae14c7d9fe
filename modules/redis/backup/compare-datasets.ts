/** Measures what a resync would destroy, where offsets cannot show it. The primary gets only short read commands. */
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { BinaryReply } from "../../../common/redis/resp/reply-reader.js";
import type { BinaryConnection } from "./binary-connection.js";
import { inspectKeys, scanKeys } from "./scan-keys.js";
import type { ScannedKey } from "./scan-keys.js";
import { digestValue, replyField } from "./value-digest.js";

type Servers = { readonly fenced: BinaryConnection; readonly primary: BinaryConnection };

/** DUMP blocks a server for the whole key, so larger keys are read in pages. */
const DUMP_BYTES_MAX = 64 * 1024;
/** The two servers are read at different moments, and their clocks differ. */
const EXPIRY_TOLERANCE_MS = 2_000;

/**
 * The size of the fenced server's keys and functions that the primary lacks, or holds with other content. Counting stops
 * beyond `bytesMax`. @throws as `BinaryConnection.call`.
 */
export async function measureDifference(
  servers: Servers,
  bytesMax: number,
  onKeys: (count: number) => Promise<void>,
): Promise<number> {
  // From Redis 7.2 on, this keeps the reads from changing which keys are evicted first.
  await servers.primary.pipeline([["CLIENT", "NO-TOUCH", "ON"]]);
  const shared = await librariesOf(servers.primary);
  let bytes = (await librariesOf(servers.fenced)).filter((code) => !shared.includes(code)).join("").length;
  for await (const { database, keys } of scanKeys(servers.fenced)) {
    await servers.primary.call("SELECT", database);
    for await (const key of differingKeys(servers, keys)) {
      // The primary deletes expired keys during the comparison.
      if (key.expiresAtMs > Date.now() + EXPIRY_TOLERANCE_MS) bytes += key.bytes ?? Infinity;
      if (bytes > bytesMax) return bytes;
    }
    await onKeys(keys.length);
  }
  return bytes;
}

async function* differingKeys(servers: Servers, keys: readonly ScannedKey[]): AsyncIterable<ScannedKey> {
  const { fenced, primary } = servers;
  const names = keys.map(({ name }) => name);
  const others = await inspectKeys(primary, names, "estimated");
  const small = keys.filter((key, index) => isSmall(key) && isSmall(others[index] as ScannedKey));
  const dumps = small.map(({ name }) => ["DUMP", name]);
  const [own, theirs] = await Promise.all([fenced.pipeline(dumps), primary.pipeline(dumps)]);
  const matches = await Promise.all(
    small.map(
      async ({ name }, index) => isSamePayload(own[index], theirs[index]) || hasSameDigest(servers, name),
    ),
  );
  const isEqual = new Map(small.map((key, index) => [key, matches[index]]));
  for (const [index, key] of keys.entries()) {
    const { expiresAtMs } = others[index] as ScannedKey;
    const hasSameExpiry =
      expiresAtMs === key.expiresAtMs || Math.abs(expiresAtMs - key.expiresAtMs) <= EXPIRY_TOLERANCE_MS;
    if (!hasSameExpiry || !(isEqual.get(key) ?? (await hasSameDigest(servers, key.name)))) yield key;
  }
}

function isSmall({ bytes }: ScannedKey): boolean {
  return bytes !== null && bytes <= DUMP_BYTES_MAX;
}

function isSamePayload(left: unknown, right: unknown): boolean {
  return Buffer.isBuffer(left) && Buffer.isBuffer(right) && left.equals(right);
}

async function hasSameDigest({ fenced, primary }: Servers, key: Buffer): Promise<boolean> {
  const [own, theirs] = await Promise.all([digestValue(fenced, key), digestValue(primary, key)]);
  return own !== null && own === theirs;
}

/** The source code of each function library. */
async function librariesOf(server: BinaryConnection): Promise<readonly string[]> {
  if ((await server.info()).get("number_of_libraries") === "0") return [];
  const [reply] = await server.pipeline([["FUNCTION", "LIST", "WITHCODE"]]);
  if (!(reply instanceof ReplyError))
    return (reply as BinaryReply[]).map((library) =>
      (replyField(library, "library_code") as Buffer).toString("latin1"),
    );
  // Redis 6 has no functions.
  if (reply.message.startsWith("ERR unknown command")) return [];
  throw reply;
}
