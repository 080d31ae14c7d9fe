import assert from "node:assert/strict";
import { test } from "node:test";
import { nextCadence } from "./cadence.js";

test("checks start in groups, within 10% of the interval around their own grid points", () => {
  const startsFor = (intervalMs: number): number[] =>
    Array.from({ length: 1_000 }, (_, atMs) => {
      const { gridMs, dueMs } = nextCadence(
        { gridMs: atMs, dueMs: atMs },
        intervalMs,
        atMs,
        () => (atMs * 0.618) % 1,
      );
      assert.equal(gridMs, atMs + intervalMs);
      assert.ok(Math.abs(dueMs - gridMs) <= intervalMs / 10);
      return dueMs;
    });

  assert.ok(new Set(startsFor(1_000)).size < 40);
  assert.ok(new Set(startsFor(100)).size > 900);
});
