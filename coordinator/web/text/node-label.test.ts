import assert from "node:assert/strict";
import { test } from "node:test";

import { labelAge, nodeLabel, nodeTone } from "./node-label.js";

const NOW_MS = Date.parse("2026-03-05T03:10:00");
const before = (minutes: number): string => new Date(NOW_MS - minutes * 60_000).toISOString();
const HEALTHY = {
  state: "healthy",
  overlay: "",
  since: before(1),
  rotationRule: "state",
  rotationSince: before(9),
};
const describe = (node: typeof HEALTHY): readonly string[] => [
  nodeLabel(node),
  labelAge(node, NOW_MS),
  nodeTone(node),
];

test("a healthy node under flap damping is labelled as flapping", () => {
  assert.deepEqual(describe({ ...HEALTHY, rotationRule: "damping" }), ["flapping", "9 min", "degraded"]);
});

test("other nodes are labelled with their override or their state", () => {
  assert.deepEqual(describe(HEALTHY), ["healthy", "1 min", "healthy"]);
  assert.deepEqual(describe({ ...HEALTHY, overlay: "drain" }), ["drain", "9 min", "maintenance"]);
  assert.deepEqual(describe({ ...HEALTHY, overlay: "spare" }), ["spare", "9 min", "healthy"]);
  assert.deepEqual(describe({ ...HEALTHY, state: "down", rotationRule: "damping" }), [
    "down",
    "1 min",
    "down",
  ]);
});

test("a node that passes its checks but fails requests is not labelled healthy", () => {
  const counts = { requests: 9, failed: 9, peerRequests: 9, peerFailed: 0, windowMs: 6_000, ejections: 0 };
  const requestFailures = { ...counts, phase: "reported", since: null, retryAt: null, summary: "" };
  const outlier = {
    state: "healthy",
    overlay: "",
    since: null,
    rotationRule: "state",
    rotationSince: null,
    requestFailures,
  };

  assert.equal(nodeLabel(outlier), "failing requests");
  assert.equal(nodeLabel({ ...outlier, state: "down" }), "down");
});
