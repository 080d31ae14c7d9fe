import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import type { ObservationReport } from "../../../common/model/observation.js";
import { ReportBatch } from "./report-batch.js";
import { TimingWheel } from "./wheel.js";

test("the urgent reports of one turn of the event loop are sent together, without waiting for a timer", async () => {
  const sizes: number[] = [];
  const batch = new ReportBatch(
    new TimingWheel(systemClock),
    ({ length }) => sizes.push(length),
    setImmediate,
  );

  for (const check of ["a", "b"]) {
    batch.add({ check } as ObservationReport, true, 0);
    await Promise.resolve();
  }
  await new Promise(setImmediate);

  assert.deepEqual(sizes, [2]);
});
