import assert from "node:assert/strict";
import { test } from "node:test";
import { backoffMs, jitteredBackoffMs } from "./backoff.js";

const BACKOFF = { firstMs: 200, maxMs: 1_000 };

test("the delay doubles with each failure up to the maximum", () => {
  const delays = [1, 2, 3, 4, 5].map((failures) => backoffMs(BACKOFF, failures));

  assert.deepEqual(delays, [200, 400, 800, 1_000, 1_000]);
});

test("another factor can replace the doubling", () => {
  const delays = [1, 2, 3].map((failures) => backoffMs({ ...BACKOFF, factor: 1.5 }, failures));

  assert.deepEqual(delays, [200, 300, 450]);
});

test("a count below 1 gives the first delay, and a count that overflows gives the maximum", () => {
  const delays = [-3, 0, 5_000].map((failures) => backoffMs(BACKOFF, failures));

  assert.deepEqual(delays, [200, 200, 1_000]);
});

test("jitter scales the delay after the maximum is applied", () => {
  const backoff = { ...BACKOFF, jitter: [0.5, 1.5] } as const;
  const delays = [0, 0.5, 0.75].map((value) => jitteredBackoffMs(backoff, 10, () => value));

  assert.deepEqual(delays, [500, 1_000, 1_250]);
});
