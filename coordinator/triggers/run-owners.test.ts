import assert from "node:assert/strict";
import { test } from "node:test";
import { ownerOfRun } from "./run-owners.js";
import type { OwnersView } from "./run-owners.js";

const LEADER: OwnersView = {
  ownId: "c1",
  isLeader: true,
  presenceOf: () => undefined,
  leadershipMs: 200_000,
  nowMs: 300_000,
};
const runStartedBy = (startedBy: string): { startedBy: string; limitMs: number } => ({
  startedBy,
  limitMs: 45_000,
});
const withPresence = (isConnected: boolean, sinceMs: number, leadershipMs = 200_000): OwnersView => ({
  ...LEADER,
  leadershipMs,
  presenceOf: (id) => (id === "c2" ? { bootId: "b", isConnected, sinceMs } : undefined),
});

test("a run belongs to the coordinator that started it, even after a restart or as a follower", () => {
  for (const isLeader of [true, false]) {
    assert.equal(ownerOfRun(runStartedBy("coordinator:c1#b1"), { ...LEADER, isLeader }), "here");
  }
  assert.equal(ownerOfRun(runStartedBy("coordinator:c2#b1"), withPresence(true, 0)), "elsewhere");
  assert.equal(ownerOfRun(runStartedBy("coordinator:c2#b1"), { ...LEADER, isLeader: false }), "elsewhere");
});

test("a run whose coordinator is disconnected is lost once its time limit has passed", () => {
  const run = runStartedBy("coordinator:c2#b1");

  assert.equal(ownerOfRun(run, withPresence(false, 260_000)), "elsewhere", "it went 40 s ago");
  assert.equal(ownerOfRun(run, withPresence(false, 250_000)), "lost", "it went 50 s ago");
});

test("a new leader counts a coordinator's absence only from its own election", () => {
  const run = runStartedBy("coordinator:c2#b1");

  assert.equal(ownerOfRun(run, { ...LEADER, leadershipMs: 40_000 }), "elsewhere");
  assert.equal(ownerOfRun(run, withPresence(false, 0, 40_000)), "elsewhere");
  assert.equal(ownerOfRun(run, { ...LEADER, leadershipMs: 50_000 }), "lost");
});

test("a run that a standalone coordinator started belongs to the leader", () => {
  for (const run of [runStartedBy("leader"), {}]) {
    assert.equal(ownerOfRun(run, LEADER), "here");
    assert.equal(ownerOfRun(run, { ...LEADER, isLeader: false }), "elsewhere");
  }
});

test("a run is lost if its coordinator stays connected but takes no part in the log", () => {
  const after = (silentMs: number) =>
    ownerOfRun(runStartedBy("coordinator:c2#b1"), { ...withPresence(true, 0), logSilenceOf: () => silentMs });

  assert.deepEqual([after(5_000), after(60_000)], ["elsewhere", "lost"]);
});
