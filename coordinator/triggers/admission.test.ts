import assert from "node:assert/strict";
import { test } from "node:test";

import { admitRuns } from "./admission.js";
import type { RunCost } from "./admission.js";

const NOW_MS = 10_000;
const ready = (count: number, cost: RunCost) => Array.from({ length: count }, (_, id) => ({ id, cost }));
const inFlight = (count: number, cost: RunCost, ageMs: number) =>
  ready(count, cost).map(() => ({ cost, sinceMs: NOW_MS - ageMs }));
const choose = (runs: ReturnType<typeof ready>, busy: ReturnType<typeof inFlight> = []) => {
  const { runs: chosen, retryInMs } = admitRuns(runs, {
    inFlight: busy,
    costOf: ({ cost }) => cost,
    nowMs: NOW_MS,
  });
  return { count: chosen.length, first: chosen[0]?.id, retryInMs };
};

test("a burst starts a limited number of commands, and more once those have run for a second", () => {
  assert.deepEqual(choose(ready(50, "command")), { count: 32, first: 0, retryInMs: 1_000 });
  assert.deepEqual(choose(ready(50, "command"), inFlight(32, "command", 400)), {
    count: 0,
    first: undefined,
    retryInMs: 600,
  });
  assert.equal(choose(ready(3, "command"), inFlight(32, "command", 1_000)).count, 3);
});

test("hung commands do not block others until the overall limit is reached", () => {
  assert.equal(choose(ready(20, "command"), inFlight(60, "command", 30_000)).count, 4);
  assert.deepEqual(choose(ready(20, "command"), inFlight(64, "command", 30_000)), {
    count: 0,
    first: undefined,
    retryInMs: null,
  });
});

test("requests and commands do not wait for each other", () => {
  assert.equal(choose(ready(20, "request"), inFlight(64, "command", 0)).count, 20);
  assert.equal(choose(ready(5, "command"), inFlight(512, "request", 0)).count, 5);
  assert.equal(choose(ready(5, "request"), inFlight(512, "request", 20_000)).count, 0);
});
