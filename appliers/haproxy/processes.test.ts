import assert from "node:assert/strict";
import { test } from "node:test";

import { processOf } from "./processes.js";

test("a worker is known by when its master began to load, however long that took; a stranger with its number is not", async () => {
  const startSec = Math.floor(performance.timeOrigin / 1_000);
  const pidOf = async (toldSec: number) => (await processOf(`${process.pid}@${toldSec}`))?.pid;

  assert.equal(await pidOf(startSec), process.pid);
  assert.equal(await pidOf(startSec - 5), process.pid);
  assert.equal(await pidOf(startSec - 600), undefined);
  assert.equal(await pidOf(startSec + 10), undefined);
});
