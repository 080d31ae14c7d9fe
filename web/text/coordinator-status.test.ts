import assert from "node:assert/strict";
import { test } from "node:test";

import { coordinatorText } from "./coordinator-status.js";

test("a coordinator is called a follower only if it is reachable and there is a leader", () => {
  const nowMs = Date.parse("2026-03-05T03:10:00");
  const lastHeardAt = new Date(nowMs - 8 * 60_000).toISOString();
  const text = (role: string, state: string, hasLeader: boolean): string =>
    coordinatorText({ role, state, lastHeardAt }, hasLeader, nowMs);

  assert.equal(text("follower", "answers", true), "is a follower");
  assert.equal(text("follower", "missing", true), "is unreachable, last seen 03:02:00");
  assert.equal(text("follower", "answers", false), "is waiting for a leader election");
  assert.equal(text("voter", "unknown", false), "has not responded yet");
  assert.equal(text("follower", "disk-full", true), "is a follower, but its disk is full");
});
