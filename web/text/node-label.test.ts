import assert from "node:assert/strict";
import { test } from "node:test";

import { currentState } from "../timeline/lane.js";
import { labelAge, laneNote, nodeLabel } from "./node-label.js";

const NOW_MS = Date.parse("2026-03-05T03:10:00");
const before = (minutes: number): string => new Date(NOW_MS - minutes * 60_000).toISOString();
const HEALTHY = {
  state: "healthy",
  overlay: "",
  since: before(1),
  rotationRule: "state",
  rotationSince: before(9),
  rotationUntil: null,
};

test("a healthy node under flap damping is labelled as flapping, with the end time", () => {
  const damped = { ...HEALTHY, rotationRule: "damping", rotationUntil: before(-3) };

  assert.deepEqual(
    [nodeLabel(damped), labelAge(damped, NOW_MS), currentState(damped)],
    ["flapping", "9 min", "degraded"],
  );
  assert.equal(laneNote(damped, NOW_MS), "flapping, out until 03:13:00");
  assert.equal(laneNote({ ...damped, rotationUntil: null }, NOW_MS), "flapping for 9 min");
});

test("other nodes are labelled with their override or their state", () => {
  assert.deepEqual(
    [nodeLabel(HEALTHY), laneNote(HEALTHY, NOW_MS), currentState(HEALTHY)],
    ["healthy", "healthy for 1 min", "healthy"],
  );
  assert.equal(laneNote({ ...HEALTHY, overlay: "drain" }, NOW_MS), "drain for 9 min");
  assert.equal(laneNote({ ...HEALTHY, state: "down", rotationRule: "damping" }, NOW_MS), "down for 1 min");
});
