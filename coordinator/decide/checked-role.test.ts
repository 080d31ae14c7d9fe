import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";
import { withRole } from "../../agent/checks/reported-role.js";
import type { Observation } from "../../common/model/observation.js";
import { HealthVoteSchema } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import {
  BAD_STATUS,
  INCONCLUSIVE,
  PASSED,
  TIMED_OUT,
  aCheck,
  aCluster,
  aNode,
  aRecord,
  aReport,
  aState,
} from "../../test/support/decision-fixtures.js";
import type { NodeRecord } from "../state/model.js";
import { checkedRoleOf } from "./checked-role.js";
import { Decider } from "./decider.js";
import { decodeVote, encodeVote } from "./loop/vote-wire.js";
import { SILENCE_MS } from "./tally.js";

const NODE = aNode(1);
const OWN = "coordinator:c1";
const [PRIMARY, REPLICA] = [withRole(PASSED, "primary"), withRole(PASSED, "replica")];
const NEITHER = withRole(BAD_STATUS, "none");

/** A leader that was elected at time 0, and so is still warming up. The node's local agent is a1. */
function fixture(record: Partial<NodeRecord>, ...others: NodeRecord[]) {
  const node = aRecord(NODE, record);
  const checks = [aCheck({ options: { roles: true } })];
  const state = aState([aCluster({ checks })], [node, ...others]);
  const members = ["c1"];
  const context = { coordinatorId: "c1", state, members: () => members, localAgentOf: () => "a1" };
  const decider = new Decider({ ...context, zoneOf: () => "", mayProbe: () => true }, 0);
  decider.observerConnected("a1", "boot", 0);
  decider.onLeadership(true, 0);
  const at = (nowMs: number) => ({ nowMs, leaderNowMs: nowMs });
  return {
    decider,
    members,
    checks,
    see: (observer: string, observation: Observation, atMs: number, consecutive = 1) =>
      decider.onReports(observer, [aReport(NODE, observation, atMs, { consecutive })], atMs),
    decision: (atMs: number) => {
      const decision = decider.tick(at(atMs)).decision ?? decider.tick(at(atMs + 300)).decision;
      return decision?.map(({ to, role }) => ({ to, role }));
    },
    roleAt: (atMs: number, to = node.state) =>
      checkedRoleOf(state, node, to, {
        evidence: decider.evidenceOf(NODE, at(atMs)),
        votes: [],
        memberCount: 1,
        uncheckedMs: 0,
      }),
  };
}

test("one response changes the role, without rise or fall", () => {
  for (const [before, observation, role] of [
    ["primary", REPLICA, "replica"],
    ["primary", NEITHER, null],
    ["replica", PRIMARY, "primary"],
  ] as const) {
    const { see, decision } = fixture({ role: before });
    see("a1", observation, 100);
    assert.deepEqual(decision(100), [{ to: "healthy", role }]);
  }
});

test("a timeout does not change the role", () => {
  const { see, decision } = fixture({ role: "primary" });
  see("a1", TIMED_OUT, 100);
  assert.equal(decision(100), undefined);
});

test("a new leader delays marking a demoted primary down, but not the loss of its role", () => {
  const { see, decision } = fixture({ role: "primary" });
  see("a1", NEITHER, 100, 3);
  see(OWN, NEITHER, 200, 3);
  assert.deepEqual(decision(200), [{ to: "healthy", role: null }]);
});

test("the local agent decides, and another observer replaces it only with a newer response", () => {
  const { see, roleAt } = fixture({ role: null });
  see("a1", REPLICA, 100);
  see(OWN, PRIMARY, 200);
  assert.equal(roleAt(200), "replica");

  see("a1", TIMED_OUT, 300);
  assert.equal(roleAt(300), null);

  see(OWN, PRIMARY, 400);
  assert.equal(roleAt(400), "primary");
});

test("an earlier probe does not restore the primary role when the agent disconnects", () => {
  const { decider, see, roleAt } = fixture({ role: "replica" });
  see(OWN, PRIMARY, 100);
  see("a1", REPLICA, 200);
  decider.observerDisconnected("a1", 300);
  assert.equal(roleAt(300), "replica");
});

test("the probe decides if the agent cannot run the check, as with an older agent", () => {
  const { see, roleAt } = fixture({ role: "primary" });
  see(OWN, REPLICA, 100);
  see("a1", INCONCLUSIVE, 200);
  assert.equal(roleAt(200), "replica");
});

test("the coordinator keeps probing a healthy node whose agent cannot run the check", () => {
  const { decider, see } = fixture({ role: "primary" });
  see("a1", INCONCLUSIVE, 100);
  see(OWN, PRIMARY, 100, 5);
  assert.equal(decider.tick({ nowMs: 100, leaderNowMs: 100 }).probes.length, 1);
});

test("a former primary does not return with the role that it had before it went down", () => {
  const { see, roleAt } = fixture({ role: "primary", state: "down", heldState: "down" });
  see("a1", PRIMARY, 100);
  assert.equal(roleAt(60_000), "primary");
  assert.equal(roleAt(60_000, "healthy"), null);
});

test("an unknown primary keeps its role until another node reports it", () => {
  const lost = { role: "primary", state: "unknown" } as const;
  assert.equal(fixture(lost, aRecord(aNode(2), { role: "replica" })).roleAt(0), "primary");
  assert.equal(fixture(lost, aRecord(aNode(2), { role: "primary" })).roleAt(0), null);
  assert.equal(fixture({ role: "primary" }, aRecord(aNode(2), { role: "primary" })).roleAt(0), "primary");
});

test("a leader that cannot reach a node takes its role from a majority of the coordinators", () => {
  const follower = fixture({ role: "primary" });
  follower.see("a1", REPLICA, 100, 5);
  follower.decision(100);
  const vote = follower.decider.ownVote(NODE);
  assert.ok(vote);
  const { decider, members, see, decision } = fixture({ role: "primary" });
  members.push("c2", "c3");
  const receiveVote = (voter: string, atMs: number): void => {
    const wire = encodeVote({ node: NODE, vote: { ...vote, ballot: { ...vote.ballot, voter } } });
    decider.vote(NODE, decodeVote(create(HealthVoteSchema, wire), voter).vote, atMs);
  };
  see(OWN, TIMED_OUT, 100, 5);

  receiveVote("c2", 100);
  assert.equal(decision(100), undefined);
  receiveVote("c3", 500);
  assert.deepEqual(decision(500), [{ to: "healthy", role: "replica" }]);
});

test("a primary whose role check cannot run yields to a successor, although another check passes", () => {
  const { decider, checks, see } = fixture({ role: "primary" }, aRecord(aNode(2), { role: "primary" }));
  checks.push(aCheck({ id: "port" }));
  decider.observerDisconnected("a1", 0);
  let clearedAtMs = 0;
  for (let nowMs = 250; clearedAtMs === 0 && nowMs < 2 * SILENCE_MS; nowMs += 250) {
    see(OWN, INCONCLUSIVE, nowMs);
    decider.onReports(OWN, [aReport(NODE, PASSED, nowMs, { check: "port", consecutive: 5 })], nowMs);
    const successor = aNode(2);
    decider.onReports(OWN, [aReport(successor, PRIMARY, nowMs, { consecutive: 5 })], nowMs);
    const { decision } = decider.tick({ nowMs, leaderNowMs: nowMs });
    if (decision === null) continue;
    assert.deepEqual(
      decision.map(({ node, to, role }) => [node, to, role]),
      [[NODE, "healthy", null]],
    );
    clearedAtMs = nowMs;
  }
  assert.ok(clearedAtMs >= SILENCE_MS, `cleared at ${clearedAtMs} ms`);
});
