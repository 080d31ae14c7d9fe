import assert from "node:assert/strict";
import { test } from "node:test";

import { FailureLogThrottle } from "./failure-log-throttle.js";

test("a failure is logged when it begins, when its reason changes, every ten minutes and at recovery", () => {
  let nowMs = 0;
  const throttle = new FailureLogThrottle({ monotonicMs: () => nowMs });
  const logged: string[] = [];
  const fail = (atMs: number, reason: string): void => {
    nowMs = atMs;
    const streak = throttle.failed(reason);
    if (streak !== null) logged.push(`${reason} ${streak.attempts} ${streak.failedForMs}`);
  };

  for (let second = 0; second <= 1_230; second += 30) fail(second * 1_000, "disk full");
  fail(1_240_000, "no such file");
  fail(1_250_000, "no such file");

  assert.deepEqual(logged, [
    "disk full 1 0",
    "disk full 21 600000",
    "disk full 41 1200000",
    "no such file 43 1240000",
  ]);
  nowMs = 1_260_000;
  assert.deepEqual(throttle.recovered(), { failedForMs: 1_260_000, attempts: 44 });
  assert.equal(throttle.recovered(), null);
});
