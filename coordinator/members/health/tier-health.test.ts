import assert from "node:assert/strict";
import { test } from "node:test";
import type { Leadership, MemberStatus } from "../../log/replicated-log.js";
import {
  describeMissing,
  describeNoLeader,
  memberHealthOf,
  isImpaired,
  isMajorityMissing,
  quorumStatusOf,
} from "./tier-health.js";

const NOW_MS = Date.UTC(2026, 0, 1, 12, 0, 0);
const peer = (id: string, silentMs: number | null): MemberStatus => ({
  id,
  role: "voter",
  address: `${id}:9910`,
  silentMs,
  matchIndex: null,
});
const noLeader: Leadership = { leaderId: null, term: 7, isLeader: false };
const ledBy = (by: string): Leadership => ({ leaderId: by, term: 7, isLeader: by === "c1" });

test("without a leader, a silent member is missing at most since the leader was lost", () => {
  const peers = [peer("c1", 0), peer("c2", 3_600_000), peer("c3", null)];

  const members = memberHealthOf({ selfId: "c1", leadership: noLeader, peers, sinceMs: 12_000 });

  assert.deepEqual(
    members.map(({ state, silentMs }) => [state, silentMs]),
    [
      ["answers", 0],
      ["missing", 12_000],
      ["missing", 12_000],
    ],
  );
  const { message, hint } = describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS });
  assert.equal(
    message,
    "No leader in term 7: c2 (c2:9910) has been unreachable since 11:59:48 UTC, c3 (c3:9910) has been unreachable since 11:59:48 UTC; 1 of 3 voting coordinators is reachable, a quorum needs 2",
  );
  assert.match(hint, /recover-quorum/);
});

test("the time since a member's last message does not depend on the leader", () => {
  const peers = [peer("c1", 0), peer("c2", 3_600_000), peer("c3", null)];
  const unheard = (leadership: Leadership) =>
    memberHealthOf({ selfId: "c1", leadership, peers, sinceMs: 12_000 }).map(({ unheardMs }) => unheardMs);

  assert.deepEqual(unheard(ledBy("c1")), [0, 3_600_000, null]);
  assert.deepEqual(unheard(noLeader), [0, 3_600_000, null]);
  assert.deepEqual(unheard(ledBy("c2")), [0, 3_600_000, null]);
});

test("a member last heard before the leader was lost does not count as reachable", () => {
  const peers = [peer("c1", 0), peer("c2", 900), peer("c3", 60_000)];
  const members = memberHealthOf({ selfId: "c1", leadership: noLeader, peers, sinceMs: 20 });

  const { message, hint } = describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS });

  assert.deepEqual(quorumStatusOf(members), { voters: 3, answering: 1, missing: 0, needed: 2 });
  assert.match(
    message,
    /c2 .* has been unreachable since .* c3 .*; 1 of 3 voting coordinators is reachable, a quorum needs 2/,
  );
  assert.match(hint, /in a moment/);
  assert.equal(isMajorityMissing(members), false);
});

test("a closed connection immediately shows a member as missing since the time it closed", () => {
  const peers = [
    peer("c1", 0),
    { ...peer("c2", 120), awayMs: 100 },
    { ...peer("c3", null), awayMs: 3_600_000 },
  ];
  const members = memberHealthOf({ selfId: "c1", leadership: noLeader, peers, sinceMs: 50 });

  const { message, hint } = describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS });

  assert.match(message, /c2 .* since 11:59:59 UTC, c3 .* since 11:00:00 UTC; 1 of 3/);
  assert.match(hint, /recover-quorum/);
  assert.equal(isMajorityMissing(members), true);
});

test("a time on another day includes the date", () => {
  const peers = [peer("c1", 0), { ...peer("c2", 120), awayMs: 30 * 3_600_000 }];
  const members = memberHealthOf({ selfId: "c1", leadership: ledBy("c1"), peers, sinceMs: 50 });

  assert.match(describeMissing(members, NOW_MS), /since 2025-12-31 06:00:00 UTC$/);
});

test("a follower reports other followers as unknown", () => {
  const peers = [peer("c1", 0), peer("c2", 100), peer("c3", 3_600_000)];

  const members = memberHealthOf({ selfId: "c1", leadership: ledBy("c2"), peers, sinceMs: 0 });

  assert.deepEqual(
    members.map(({ state }) => state),
    ["answers", "answers", "unknown"],
  );
});

test("the leader counts reachable and missing voters", () => {
  const peers = [peer("c1", 0), peer("c2", 50), peer("c3", 60_000)];

  const members = memberHealthOf({ selfId: "c1", leadership: ledBy("c1"), peers, sinceMs: 600_000 });

  assert.deepEqual(quorumStatusOf(members), { voters: 3, answering: 2, missing: 1, needed: 2 });
  assert.equal(members[2]?.state, "missing");
});

test("with a quorum reachable, the message says that an election is in progress", () => {
  const members = memberHealthOf({
    selfId: "c1",
    leadership: noLeader,
    peers: [peer("c1", 0), peer("c2", 10), peer("c3", null)],
    sinceMs: 5_000,
  });

  const { message } = describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS });

  assert.equal(
    message,
    "No leader in term 7: an election is in progress, 2 of 3 voting coordinators are reachable; c3 (c3:9910) has been unreachable since 11:59:55 UTC",
  );
});

test("a coordinator that the others refuse is told why, not to wait for an election", () => {
  const problem = { message: 'Coordinator "c1" was removed from this tier', hint: "Stop it" };
  const peers = [peer("c1", 0), { ...peer("c2", 40), problem }, { ...peer("c3", 60), problem }];
  const members = memberHealthOf({ selfId: "c1", leadership: noLeader, peers, sinceMs: 5_000 });

  assert.deepEqual(describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS }), {
    message: 'No leader in term 7: no quorum without c2, c3. Coordinator "c1" was removed from this tier',
    hint: "Stop it",
  });
});

test("one refusing member does not prevent an election by the majority", () => {
  const problem = { message: "It is of another incarnation", hint: "Remove it" };
  const peers = [peer("c1", 0), peer("c2", 40), { ...peer("c3", 60), problem }];
  const members = memberHealthOf({ selfId: "c1", leadership: noLeader, peers, sinceMs: 5_000 });

  const { message } = describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS });

  assert.match(message, /an election is in progress/);
});

test("a coordinator that is not in its own member list is not advised to run recover-quorum", () => {
  const peers = [peer("c1", 3_600_000), peer("c2", 3_600_000)];
  const members = memberHealthOf({ selfId: "c3", leadership: noLeader, peers, sinceMs: 12_000 });

  const { message, hint } = describeNoLeader(members, { term: 7, selfId: "c3", nowMs: NOW_MS });

  assert.match(message, /"c3" is not in its own member list \(c1, c2\)\. It was removed/);
  assert.doesNotMatch(message + hint, /recover-quorum/);
});

test("a member that reports a full disk counts as missing and is described as running", () => {
  const peers = [peer("c1", 0), peer("c2", 50), peer("c3", 60_000)];
  const trouble = { kind: "disk-full", sinceMs: NOW_MS, message: "Its disk is full", hint: "Free space" };
  const reportOf = (id: string) => (id === "c3" ? { trouble } : {});

  const members = memberHealthOf({
    selfId: "c1",
    leadership: ledBy("c1"),
    peers,
    sinceMs: 600_000,
    reportOf,
  });

  assert.deepEqual(quorumStatusOf(members), { voters: 3, answering: 2, missing: 1, needed: 2 });
  assert.deepEqual(members.map(isImpaired), [false, false, true]);
  assert.equal(
    describeMissing(members, NOW_MS),
    "c3 (c3:9910) is running but has been unavailable since 11:59:00 UTC (disk full)",
  );
});

test("without a leader, a coordinator reports its own full disk first, then the missing members", () => {
  const peers = [peer("c1", 0), peer("c2", 50), peer("c3", 60_000)];
  const trouble = { kind: "disk-full", sinceMs: NOW_MS, message: "Its disk is full", hint: "Free space" };
  const reportOf = (id: string) => (id === "c1" ? { trouble } : {});

  const members = memberHealthOf({ selfId: "c1", leadership: noLeader, peers, sinceMs: 60_000, reportOf });
  const { message, hint } = describeNoLeader(members, { term: 7, selfId: "c1", nowMs: NOW_MS });

  assert.equal(
    message,
    'No leader in term 7: coordinator "c1" cannot take part in elections. Its disk is full; c3 (c3:9910) has been unreachable since 11:59:00 UTC',
  );
  assert.match(hint, /^Free space\. Also check the unreachable coordinators\. If one of them is running/);
});
