import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import type { LogSnapshot } from "../replicated-log.js";
import type { EtcdClient } from "./client.js";
import type { Keys } from "./keys.js";
import { put } from "./operations.js";
import type { SnapshotPlace } from "./tier-record.js";

/** etcd takes requests of 1.5 MiB, unless it was told otherwise. Bytes. */
const PART_BYTES = 1024 * 1024;
const PARTS_AT_ONCE = 16;

/** Where the parts of one large value lie. */
export type Place = Parameters<Keys["parts"]>;

/** Writes a value in parts. Nobody looks at them before something smaller names their place. @returns how many. */
export async function writeParts(
  client: EtcdClient,
  keys: Keys,
  place: Place,
  value: Uint8Array,
): Promise<number> {
  const count = Math.ceil(value.length / PART_BYTES);
  for (let number = 0; number < count; number++) {
    const part = value.subarray(number * PART_BYTES, (number + 1) * PART_BYTES);
    await client.transact({ success: [put(keys.part(...place, number), part)] });
  }
  return count;
}

/** Writes a snapshot beside others. It counts from when `keys.snapshot` has what this resolves to. */
export async function writeSnapshot(
  client: EtcdClient,
  keys: Keys,
  { last, data }: LogSnapshot,
): Promise<SnapshotPlace> {
  const name = randomBytes(8).toString("hex");
  const packed = await pipeline(Readable.from(data, { objectMode: false }), createGzip({ level: 1 }), buffer);
  return { ...last, name, parts: await writeParts(client, keys, ["snapshots", last.index, name], packed) };
}

/** Null: a part is missing, as a newer snapshot has taken the place of all that. */
export async function readParts(
  client: EtcdClient,
  keys: Keys,
  place: Place,
  count: number,
): Promise<Uint8Array | null> {
  const { kvs } = await client.range(keys.parts(...place), PARTS_AT_ONCE);
  return kvs.length === count ? Buffer.concat(kvs.map(({ value }) => value)) : null;
}
