/**
 * Digests the content of one key in small pages, so that the server keeps serving. Equal values can have different DUMP
 * payloads, because the order of a hash table differs between processes. DEBUG DIGEST blocks, and is off by default.
 */
import { createHash } from "node:crypto";
import { ReplyError } from "../../../common/redis/resp/reply-reader.js";
import type { BinaryReply } from "../../../common/redis/resp/reply-reader.js";
import type { BinaryConnection } from "./binary-connection.js";
import { nextPageSize } from "./scan-keys.js";

/** An element includes its position if that matters, so elements can be digested in any order. */
type Pages = AsyncIterable<readonly BinaryReply[]>;

const STRING_PAGE_BYTES = 2 ** 18;

const READERS: Readonly<Record<string, (server: BinaryConnection, key: Buffer) => Pages>> = {
  string: readString,
  list: readList,
  set: (server, key) => scanElements(server, "SSCAN", key),
  zset: readSortedSet,
  hash: readHash,
  stream: readStream,
};

/** Null for a missing key and for the types of modules. @throws as `BinaryConnection.call`. */
export async function digestValue(server: BinaryConnection, key: Buffer): Promise<string | null> {
  const type = String(await server.call("TYPE", key));
  const pages = READERS[type]?.(server, key);
  if (pages === undefined) return null;
  let sum = 0n;
  for await (const page of pages) for (const element of page) sum += digestElement(element);
  return `${type}/${sum}`;
}

function digestElement(element: BinaryReply): bigint {
  const hash = createHash("sha256");
  for (const part of flatten(element)) hash.update(`${part.length}:`).update(part);
  return BigInt(`0x${hash.digest("hex")}`);
}

function flatten(reply: BinaryReply): readonly Buffer[] {
  if (Array.isArray(reply)) return reply.flatMap(flatten);
  return [Buffer.isBuffer(reply) ? reply : Buffer.from(String(reply))];
}

async function* readString(server: BinaryConnection, key: Buffer): Pages {
  for (let at = 0; ; at += STRING_PAGE_BYTES) {
    const page = (await server.call("GETRANGE", key, at, at + STRING_PAGE_BYTES - 1)) as Buffer;
    yield [[at, page]];
    if (page.length < STRING_PAGE_BYTES) return;
  }
}

async function* readList(server: BinaryConnection, key: Buffer): Pages {
  for (let [at, count] = [0, 1]; ;) {
    const page = (await server.call("LRANGE", key, at, at + count - 1)) as Buffer[];
    yield page.map((value, index) => [at + index, value]);
    if (page.length < count) return;
    [at, count] = [at + count, nextPageSize(count, page)];
  }
}

/** If Redis repeats an element, equal values get different digests. That costs only a backup. */
async function* scanElements(
  server: BinaryConnection,
  command: string,
  key: Buffer,
): AsyncIterable<readonly Buffer[]> {
  let [cursor, count] = ["0", 1];
  do {
    const [next, page] = (await server.call(command, key, cursor, "COUNT", count)) as [Buffer, Buffer[]];
    if (page.length > 0) yield page;
    [cursor, count] = [String(next), nextPageSize(count, page)];
  } while (cursor !== "0");
}

async function* readSortedSet(server: BinaryConnection, key: Buffer): Pages {
  // The number of digits in a score depends on the encoding.
  for await (const page of scanElements(server, "ZSCAN", key))
    yield pairs(page).map(([member, score]) => [member, Number(String(score).replace("inf", "Infinity"))]);
}

async function* readHash(server: BinaryConnection, key: Buffer): Pages {
  for await (const page of scanElements(server, "HSCAN", key)) {
    const fields = pairs(page);
    const names = fields.map(([name]) => name);
    const expiries = await fieldExpiries(server, key, names);
    yield fields.map((field, index) => [field, expiries[index] ?? -1]);
  }
}

/** Servers before Redis 7.4 and Valkey 9. Each rejected command would count in their error statistics. */
const withoutFieldExpiry = new WeakSet<BinaryConnection>();

async function fieldExpiries(
  server: BinaryConnection,
  key: Buffer,
  fields: readonly Buffer[],
): Promise<readonly number[]> {
  if (withoutFieldExpiry.has(server)) return [];
  const [reply] = await server.pipeline([["HPEXPIRETIME", key, "FIELDS", fields.length, ...fields]]);
  if (!(reply instanceof ReplyError)) return reply as number[];
  if (!reply.message.startsWith("ERR unknown command")) throw reply;
  withoutFieldExpiry.add(server);
  return [];
}

/** Delivery times and counts are left out, because Redis does not replicate them exactly. */
async function* readStream(server: BinaryConnection, key: Buffer): Pages {
  yield [replyField(await server.call("XINFO", "STREAM", key), "last-generated-id")];
  yield* readById((from, count) => server.call("XRANGE", key, from, "+", "COUNT", count));
  for (const group of (await server.call("XINFO", "GROUPS", key)) as BinaryReply[]) {
    const name = replyField(group, "name") as Buffer;
    yield [["group", name, replyField(group, "last-delivered-id")]];
    for await (const page of readById((from, count) => server.call("XPENDING", key, name, from, "+", count)))
      yield page.map((pending) => ["pending", name, pending.slice(0, 2)]);
  }
}

async function* readById(
  read: (from: string, count: number) => Promise<BinaryReply>,
): AsyncIterable<readonly BinaryReply[][]> {
  for (let [from, count] = ["-", 1]; ;) {
    const page = (await read(from, count)) as BinaryReply[][];
    yield page;
    if (page.length < count) return;
    [from, count] = [`(${String(page.at(-1)?.[0])}`, nextPageSize(count, flatten(page))];
  }
}

/** Reads a reply in which names and values alternate. */
export function replyField(reply: BinaryReply, name: string): BinaryReply {
  return pairs(reply as BinaryReply[]).find(([field]) => String(field) === name)?.[1] ?? null;
}

function pairs<Item>(items: readonly Item[]): (readonly [Item, Item])[] {
  return items.flatMap((item, index) => (index % 2 === 0 ? [[item, items[index + 1] as Item] as const] : []));
}
