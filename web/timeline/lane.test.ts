import assert from "node:assert/strict";
import { test } from "node:test";

import { mergeLanes, clusterStateOf, worstStateOf, laneOf } from "./lane.js";
import type { Span } from "./lane.js";
import { LAST_DAY, LAST_HOUR } from "./scale.js";

const at = (second: number): string => new Date(second * 1_000).toISOString();
const change = (second: number, state: string, overlay = "") => ({
  at: at(second),
  state,
  overlay,
  cutIndex: second,
});
const describeSpans = (spans: readonly Span[]): readonly string[] =>
  spans.map(({ fromMs, toMs, kind }) => `${fromMs / 1_000}-${toMs / 1_000} ${kind}`);

test("a lane has one span per display state, and merges changes that look the same", () => {
  const changes = [
    change(0, "healthy"),
    change(10, "down"),
    change(20, "healthy"),
    change(25, "healthy", "spare"),
    change(30, "healthy", "drain"),
  ];
  assert.deepEqual(describeSpans(laneOf({ changes }, 40_000)), [
    "0-10 healthy",
    "10-20 down",
    "20-30 healthy",
    "30-40 overridden",
  ]);
  assert.deepEqual(laneOf({ changes: [] }, 40_000), []);
});

test("a cluster is down if all nodes are down, and degraded if some are", () => {
  const lanes = [
    laneOf({ changes: [change(0, "healthy"), change(10, "down"), change(30, "healthy")] }, 40_000),
    laneOf({ changes: [change(0, "healthy"), change(20, "down")] }, 40_000),
  ];
  assert.deepEqual(describeSpans(mergeLanes(lanes, clusterStateOf)), [
    "0-10 healthy",
    "10-20 degraded",
    "20-30 down",
    "30-40 degraded",
  ]);
  assert.deepEqual(describeSpans(mergeLanes(lanes, worstStateOf)), ["0-10 healthy", "10-40 down"]);
});

test("the scale gives the last minute the most width, and starts one day ago", () => {
  assert.deepEqual([LAST_DAY.at(0), LAST_DAY.at(86_400_000), LAST_DAY.at(1e12)], [1, 0, 0]);
  const minute = 1 - LAST_DAY.at(60_000);
  const hour = 1 - LAST_DAY.at(3_600_000);
  assert.ok(minute > 1 / 7 && hour > 3 / 5, `${minute} ${hour}`);
  assert.equal(LAST_HOUR.at(3_600_000), 0);
});
