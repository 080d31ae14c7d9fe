import assert from "node:assert/strict";
import { test } from "node:test";
import { watchStarvation } from "./cpu-starvation.js";

/** Returns a function that lets seconds pass, in each of which the process runs and waits this long. */
function host() {
  const now = { atMs: 0, runMs: 0, waitMs: 0 };
  const factor = watchStarvation({ monotonicMs: () => now.atMs }, () => now);
  return (seconds: number, runMs: number, waitMs: number): number => {
    for (let second = 0; second < seconds; second++) {
      Object.assign(now, { atMs: now.atMs + 1_000, runMs: now.runMs + runMs, waitMs: now.waitMs + waitMs });
      factor();
    }
    return factor();
  };
}

test("an idle, a busy and a stopped process extend no timeout", () => {
  const pass = host();

  assert.deepEqual([pass(10, 5, 50), pass(10, 500, 500), pass(10, 0, 0)], [1, 1, 1]);
});

test("a starved process extends its timeouts after a second, up to a limit, until some time after it has recovered", () => {
  const pass = host();

  assert.ok(pass(1, 70, 600) > 3);
  assert.equal(pass(600, 1, 999), 5);
  assert.ok(pass(2, 10, 0) > 3);
  assert.equal(pass(6, 10, 0), 1);
});
