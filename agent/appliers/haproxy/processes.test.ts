import assert from "node:assert/strict";
import { test } from "node:test";

import { findWorkerProcess } from "./processes.js";

test("a worker is matched despite a slow configuration load, but another process with its ID is not", async () => {
  const startSec = Math.floor(performance.timeOrigin / 1_000);
  const pidOf = async (reportedSec: number) =>
    (await findWorkerProcess(`${process.pid}@${reportedSec}`))?.pid;

  assert.equal(await pidOf(startSec), process.pid);
  assert.equal(await pidOf(startSec - 5), process.pid);
  assert.equal(await pidOf(startSec - 600), undefined);
  assert.equal(await pidOf(startSec + 10), undefined);
});
