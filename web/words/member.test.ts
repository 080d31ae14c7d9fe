import assert from "node:assert/strict";
import { test } from "node:test";

import { memberWords } from "./member.js";

test("a coordinator follows only where it answers and somebody leads", () => {
  const nowMs = Date.parse("2026-03-05T03:10:00");
  const lastHeardAt = new Date(nowMs - 8 * 60_000).toISOString();
  const words = (role: string, state: string, isLed: boolean): string =>
    memberWords({ role, state, lastHeardAt }, isLed, nowMs);

  assert.equal(words("follower", "answers", true), "is a follower");
  assert.equal(words("follower", "missing", true), "is unreachable, last seen 03:02:00");
  assert.equal(words("follower", "answers", false), "is waiting for a leader election");
  assert.equal(words("voter", "unknown", false), "has not responded yet");
  assert.equal(words("follower", "disk-full", true), "is a follower, but its disk is full");
});
