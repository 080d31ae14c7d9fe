import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import type { LogSnapshot } from "../replicated-log.js";
import type { EtcdClient } from "./client.js";
import type { Keys } from "./keys.js";
import { put } from "./operations.js";
import type { SnapshotPlace, StoredValue } from "./tier-record.js";

const PARTS_AT_ONCE = 16;

/** Where the parts of one large value lie. */
export type Place = Parameters<Keys["parts"]>;

/**
 * Writes a value in parts, which count only once another key refers to them. Every attempt at one place must use the
 * same `partBytes`, because a write that timed out can still be applied later.
 * @returns The number of parts.
 */
export async function writeParts(
  client: EtcdClient,
  keys: Keys,
  place: Place,
  { value, partBytes }: { readonly value: Uint8Array; readonly partBytes: number },
): Promise<number> {
  const count = Math.ceil(value.length / partBytes);
  for (let number = 0; number < count; number++) {
    const part = value.subarray(number * partBytes, (number + 1) * partBytes);
    await client.transact({ success: [put(keys.part(...place, number), part)] });
  }
  return count;
}

/** Writes a value under a new name, beside the snapshots of `index`. */
export function writeValue(
  client: EtcdClient,
  keys: Keys,
  index: number,
  value: Uint8Array,
): Promise<StoredValue> {
  return client.withinLimits(async ({ bytes: partBytes }) => {
    const name = randomBytes(8).toString("hex");
    return { name, parts: await writeParts(client, keys, ["snapshots", index, name], { value, partBytes }) };
  });
}

/** Writes a snapshot beside others. It counts from when `keys.snapshot` has what this resolves to. */
export async function writeSnapshot(
  client: EtcdClient,
  keys: Keys,
  { last, data }: LogSnapshot,
): Promise<SnapshotPlace> {
  const packed = await pipeline(Readable.from(data, { objectMode: false }), createGzip({ level: 1 }), buffer);
  return { ...last, ...(await writeValue(client, keys, last.index, packed)) };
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
