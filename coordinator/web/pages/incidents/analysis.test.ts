import assert from "node:assert/strict";
import { test } from "node:test";

import { isRelated, summarize } from "./analysis.js";

const span = (from: number, until: number | null) => ({
  began: new Date(from).toISOString(),
  ended: until === null ? null : new Date(until).toISOString(),
});

test("the summary counts incidents that overlap the period, and times only those that ended", () => {
  const incidents = [span(0, 50), span(10, null), span(90, 130), span(200, 220)];

  assert.deepEqual(summarize(incidents, 100), { count: 3, meanMs: 30, longestMs: 40 });
  assert.deepEqual(summarize(incidents, 300), { count: 1, meanMs: null, longestMs: null });
});

test("a failover belongs to an incident if it has one of its clusters and overlaps it", () => {
  const incident = { clusters: ["web", "cache"], ...span(100, 200) };
  const failovers = [span(50, 99), span(90, 110), span(150, null), span(201, 210)];
  const related = (to: Parameters<typeof isRelated>[0], cluster: string): boolean[] =>
    failovers.map((each) => isRelated(to, { cluster, ...each }));

  assert.deepEqual(related(incident, "cache"), [false, true, true, false]);
  assert.deepEqual(related({ ...incident, ended: null }, "cache"), [false, true, true, true]);
  assert.deepEqual(related(incident, "queue"), [false, false, false, false]);
});
