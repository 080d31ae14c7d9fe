/** Stores values that exceed etcd's request size limit as numbered parts. */
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import type { LogSnapshot } from "../replicated-log.js";
import type { EtcdStore } from "./context.js";
import type { EtcdKeys } from "./keys.js";
import { put } from "./client/operations.js";
import type { SnapshotRef, StoredValue } from "./tier-record.js";

const PARTS_PER_PAGE = 16;

export type PartsLocation = Parameters<EtcdKeys["parts"]>;

/**
 * Writes a value in parts, which take effect only when another key refers to them. Every attempt at one location must
 * use the same `partBytes`, because a write that timed out can still be applied later.
 * @returns The number of parts.
 */
export async function writeParts(
  { client, keys }: EtcdStore,
  location: PartsLocation,
  { value, partBytes }: { readonly value: Uint8Array; readonly partBytes: number },
): Promise<number> {
  const count = Math.ceil(value.length / partBytes);
  for (let number = 0; number < count; number++) {
    const part = value.subarray(number * partBytes, (number + 1) * partBytes);
    await client.transact({ success: [put(keys.part(...location, number), part)] });
  }
  return count;
}

/** Writes a value under a random name, among the snapshot parts of `index`. */
export function writeValue(store: EtcdStore, index: number, value: Uint8Array): Promise<StoredValue> {
  return store.client.withinLimits(async ({ bytes: partBytes }) => {
    const name = randomBytes(8).toString("hex");
    return { name, parts: await writeParts(store, ["snapshots", index, name], { value, partBytes }) };
  });
}

/** Compresses and writes a snapshot. It becomes current when the result is stored in `keys.snapshot`. */
export async function writeSnapshot(store: EtcdStore, { last, data }: LogSnapshot): Promise<SnapshotRef> {
  const source = Readable.from(data, { objectMode: false });
  const gzipped = await pipeline(source, createGzip({ level: 1 }), buffer);
  return { ...last, ...(await writeValue(store, last.index, gzipped)) };
}

/** Returns null if a part is missing, which means that a newer snapshot has replaced the value. */
export async function readParts(
  { client, keys }: EtcdStore,
  location: PartsLocation,
  count: number,
): Promise<Uint8Array | null> {
  const { kvs } = await client.range(keys.parts(...location), PARTS_PER_PAGE);
  return kvs.length === count ? Buffer.concat(kvs.map(({ value }) => value)) : null;
}
