import assert from "node:assert/strict";
import { test } from "node:test";
import { RecentHistogram } from "./histogram.js";

test("a percentile covers the samples of the last ten seconds", () => {
  const histogram = new RecentHistogram();
  histogram.add(63, 500);
  for (const atMs of [1_000, 1_100, 5_000]) histogram.add(3.9, atMs);

  assert.equal(histogram.percentile(0.5, 9_999), 4);
  assert.equal(histogram.percentile(0.99, 9_999), 64);
  assert.equal(histogram.percentile(0.99, 10_000), 4);
  assert.equal(histogram.percentile(0.99, 60_000), 0);
});
