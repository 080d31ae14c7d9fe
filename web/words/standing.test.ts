import assert from "node:assert/strict";
import { test } from "node:test";

import { kindNow } from "../wake/lane.js";
import { ageOf, noteOf, standingOf } from "./standing.js";

const NOW_MS = Date.parse("2026-03-05T03:10:00");
const before = (minutes: number): string => new Date(NOW_MS - minutes * 60_000).toISOString();
const WELL = {
  state: "healthy",
  overlay: "",
  since: before(1),
  rotationRule: "state",
  rotationSince: before(9),
  rotationUntil: null,
};

test("a healthy node that is kept out is not called calm or healthy, and says until when", () => {
  const keptOut = { ...WELL, rotationRule: "damping", rotationUntil: before(-3) };

  assert.deepEqual(
    [standingOf(keptOut), ageOf(keptOut, NOW_MS), kindNow(keptOut)],
    ["flapping", "9 min", "degraded"],
  );
  assert.equal(noteOf(keptOut, NOW_MS), "flapping, out until 03:13:00");
  assert.equal(noteOf({ ...keptOut, rotationUntil: null }, NOW_MS), "flapping for 9 min");
});

test("other nodes are called by an operator's word, or by their state", () => {
  assert.deepEqual(
    [standingOf(WELL), noteOf(WELL, NOW_MS), kindNow(WELL)],
    ["healthy", "healthy for 1 min", "calm"],
  );
  assert.equal(noteOf({ ...WELL, overlay: "drain" }, NOW_MS), "drain for 9 min");
  assert.equal(noteOf({ ...WELL, state: "down", rotationRule: "damping" }, NOW_MS), "down for 1 min");
});
