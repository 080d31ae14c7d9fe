import assert from "node:assert/strict";
import { test } from "node:test";
import { BATCHING, decisionDueAtMs } from "./decision-queue.js";
import type { BatchState } from "./decision-queue.js";

const ALONE: BatchState = {
  firstAtMs: 0,
  lastAtMs: 0,
  firstConclusiveAtMs: null,
  changes: 1,
  undecided: 0,
  dying: 0,
};

test("a single conclusive failure is decided immediately, and several are batched for a limited time", () => {
  const death = { ...ALONE, firstConclusiveAtMs: 0 };

  assert.equal(decisionDueAtMs(death), BATCHING.quietMs);
  assert.equal(decisionDueAtMs({ ...death, lastAtMs: 10, changes: 2 }), 10 + BATCHING.quietTogetherMs);
  assert.equal(decisionDueAtMs({ ...death, undecided: 4, dying: 4 }), BATCHING.conclusiveMaxMs);
  assert.equal(decisionDueAtMs({ ...death, lastAtMs: 500, changes: 9 }), BATCHING.conclusiveMaxMs);
});

test("an inconclusive failure waits for other suspect nodes, for at most 250 ms", () => {
  assert.equal(decisionDueAtMs(ALONE), BATCHING.quietMs);
  assert.equal(decisionDueAtMs({ ...ALONE, undecided: 1 }), BATCHING.maxMs);
  assert.equal(decisionDueAtMs({ ...ALONE, lastAtMs: 400, changes: 30 }), BATCHING.maxMs);
});
