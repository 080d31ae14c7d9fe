/** 50 MB of incompressible data, so that syncs and restarts take time. Each value can be verified from its key. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";

import { callOnce, countMissing } from "../plain-client.js";
import type { RedisTarget } from "../plain-client.js";

const KEYS = Array.from({ length: 50_000 }, (_, at) => `dataset:${at}`);
const BATCH_SIZE = 1_000;

export async function loadDataset(target: RedisTarget): Promise<void> {
  for (let at = 0; at < KEYS.length; at += BATCH_SIZE)
    await callOnce(target, "MSET", ...KEYS.slice(at, at + BATCH_SIZE).flatMap((key) => [key, valueOf(key)]));
}

export async function checkDataset(target: RedisTarget): Promise<void> {
  const missing = await countMissing(target, KEYS);
  assert.equal(missing, 0, `${target.host} lacks ${missing} keys of the dataset`);
  const sample = KEYS.filter((_, at) => at % 100 === 0);
  assert.deepEqual(
    await callOnce(target, "MGET", ...sample),
    sample.map(valueOf),
    `${target.host} has wrong values`,
  );
}

function valueOf(key: string): string {
  return createHash("shake128", { outputLength: 750 }).update(key).digest("base64");
}
