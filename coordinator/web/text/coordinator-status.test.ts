import assert from "node:assert/strict";
import { test } from "node:test";

import { commitIndexOf, coordinatorText, leaderNote } from "./coordinator-status.js";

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

test("only healthy voters count towards the tolerated failures", () => {
  const learner = { role: "learner", state: "answers" };
  const note = (...states: string[]): string =>
    leaderNote({
      leaderId: "c2",
      coordinators: [learner, ...states.map((state) => ({ role: "follower", state }))],
    });

  assert.equal(note("answers"), "leader c2, tolerates no failure");
  assert.equal(note("answers", "answers", "answers"), "leader c2, tolerates 1 failure");
  assert.equal(note("answers", "answers", "answers", "answers"), "leader c2, tolerates 1 failure");
  assert.equal(note("answers", "answers", "disk-full"), "leader c2, tolerates no failure");
  assert.equal(note("answers", "missing", "missing"), "leader c2, quorum lost");
  assert.equal(note("answers", "answers", "unknown"), "leader c2, fault tolerance unknown");
  assert.equal(leaderNote({ leaderId: "", coordinators: [] }), "no leader");
});

test("the commit index is the highest index that a majority of the voters has stored", () => {
  const voter = (matchIndex: number | null) => ({ role: "follower", state: "answers", matchIndex });

  assert.equal(commitIndexOf([voter(9), voter(100), voter(20), { ...voter(100), role: "learner" }]), 20);
  assert.equal(commitIndexOf([voter(9), voter(null), voter(null)]), 0);
});
