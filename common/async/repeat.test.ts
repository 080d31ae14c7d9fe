import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { repeatEvery, repeatWithPause } from "./repeat.js";

test("repeatEvery() calls back once per interval, and the callback can cancel it", async () => {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const calls: number[] = [];
  const cancel = repeatEvery(clock, 100, () => {
    if (calls.push(clock.monotonicMs() - startMs) === 3) cancel();
  });

  await clock.advance(1_000);

  assert.deepEqual(calls, [100, 200, 300]);
});

test("repeatWithPause() pauses after each run, and starts none after it is cancelled during a run", async () => {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const starts: number[] = [];
  const cancel = repeatWithPause(clock, 100, async () => {
    starts.push(clock.monotonicMs() - startMs);
    await clock.sleep(250);
  });

  await clock.advance(500);
  cancel();
  await clock.advance(1_000);

  assert.deepEqual(starts, [100, 450]);
});
