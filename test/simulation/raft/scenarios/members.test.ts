/**
 * Bugs of other Raft implementations in membership changes, leadership transfers, reads and forwarding, replayed
 * against ours. Each title starts with the bug's id.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { effort } from "../../../support/effort.js";
import { voterIds } from "../../../../coordinator/log/raft/membership/membership.js";
import type { MembershipChange } from "../../../../coordinator/log/raft/membership/membership.js";
import { SteppedTier as HandledTier } from "../../../support/raft/tier.js";
import { SimulatedRaftGroup } from "../tier.js";
import { awaitLeader, discardEvents, messageKinds, leaderIds, tierWithLeader } from "./helpers.js";

const READ = { client: "r", sequence: 1 };

test("hydro-3192: a second removal waits until the first is committed", () => {
  const tier = tierWithLeader({}, ["a", "b", "c", "d"]);
  const change = (id: string): unknown =>
    tier.at("a", (core) => {
      const result = core.proposeMembership({ kind: "remove", id });
      return result.isAccepted ? "accepted" : result.reason;
    });

  assert.equal(change("d"), "accepted");
  assert.equal(change("c"), "changeInProgress");
  tier.settle();

  assert.equal(change("c"), "accepted");
});

test("redisraft-44: membership changes during a partition do not give each half its own leader", () => {
  for (let seed = 1; seed <= effort("SEEDS", { usual: 3, all: 20 }); seed++) {
    const tier = new SimulatedRaftGroup({ seed, members: 4, lazyMs: 2 });
    tier.startClients(2, 20);
    tier.runUntil(() => tier.leader() !== undefined, 3_000, "a leader is elected");
    const leader = tier.leader();
    const peer = tier.ids.find((id) => id !== leader?.id) ?? "";
    const half = [leader?.id ?? "", peer];
    const others = tier.ids.filter((id) => !half.includes(id));
    for (const one of half)
      for (const other of others) {
        tier.network.cut(one, other);
        tier.network.cut(other, one);
      }

    const changes: readonly MembershipChange[] = others.map((id) => ({ kind: "remove", id }));
    for (const change of changes) {
      leader?.callCore("removes", (core) => core.proposeMembership(change));
      tier.run(30);
    }
    tier.run(500);
    for (const member of tier.members.values())
      member.callCore("removes", (core) => core.proposeMembership({ kind: "remove", id: peer }));
    tier.run(1_000);
    tier.heal();
    for (const client of tier.clients) client.stop();

    // The invariant checker has verified at every step that there is one leader per term and one log.
    tier.runUntil(() => tier.isSettled(), 5_000, "all members recover");
    const ids = tier.leader()?.core?.membership.map(({ id }) => id) ?? [];
    assert.equal(new Set(ids.map((id) => tier.member(id).machine.digest())).size, 1, `seed ${seed}`);
  }
});

test("etcd-12359: a member whose own removal is not replicated still campaigns", () => {
  const tier = new HandledTier({ voters: ["a", "b"] });
  tier.elect("a");
  tier.pass(2);
  tier.isolate("a");
  tier.at("a", (core) => core.proposeMembership({ kind: "remove", id: "a" }));
  tier.drop();
  tier.pass(15);
  assert.deepEqual(leaderIds(tier), []);
  tier.heal();

  const leader = awaitLeader(tier, 200);
  tier.pass(60);

  assert.notEqual(leader, null);
  assert.deepEqual(leaderIds(tier), ["b"]);
  assert.deepEqual(voterIds(tier.core("b").membership), ["b"]);
});

test("hashicorp-raft-696: the leader accepts proposals again after an interrupted transfer", () => {
  const tier = tierWithLeader();
  tier.isolate("b");
  tier.at("a", (core) => core.transferLeadership("b"));
  assert.deepEqual(tier.propose("a", "x"), { isAccepted: false, reason: "transferring" });

  tier.pass(10);

  assert.equal(tier.propose("a", "x").isAccepted, true);
});

test("redisraft-18: after all members restart, a read waits for an entry of the leader's own term", () => {
  const tier = tierWithLeader();
  tier.propose("a", "x");
  tier.pass(2);
  for (const id of ["a", "b", "c"]) tier.crash(id);
  for (const id of ["a", "b", "c"]) {
    tier.member(id).disk.hardState = { ...tier.member(id).disk.hardState, commit: 0 };
    tier.restart(id);
  }
  tier.at("b", (core) => core.campaign());
  while (tier.core("b").role !== "leader") tier.deliver();
  discardEvents(tier);

  tier.at("b", (core) => core.readIndex(READ));
  tier.settle();

  const reads = tier
    .member("b")
    .takeHappenings()
    .filter(({ kind }) => kind === "read");
  assert.deepEqual(reads, [{ kind: "read", outcome: { request: READ, kind: "confirmed", index: 3 } }]);
});

test("sofa-jraft-25: a partitioned leader confirms no read, regardless of its clock", () => {
  const tier = tierWithLeader();
  tier.isolate("a");
  tier.tick(["b", "c"], 12);
  tier.settle();
  tier.propose("b", "x");
  tier.settle();
  assert.deepEqual(leaderIds(tier), ["a", "b"]);
  discardEvents(tier);

  tier.at("a", (core) => core.readIndex(READ));
  tier.pass(20);

  const reads = tier
    .member("a")
    .takeHappenings()
    .filter(({ kind }) => kind === "read");
  assert.deepEqual(reads, [{ kind: "read", outcome: { request: READ, kind: "failed" } }]);
});

test("d-engine-381: a read is confirmed only by heartbeats sent after the read request", () => {
  const tier = tierWithLeader();
  tier.tick(["a"]);
  const isEarly = new Set(tier.queue);
  discardEvents(tier);

  tier.at("a", (core) => core.readIndex(READ));
  tier.deliver((message) => isEarly.has(message));
  tier.deliver((message) => message.kind === "heartbeatReply" && message.round === 0);
  assert.deepEqual(tier.member("a").takeHappenings(), []);
  tier.settle();

  assert.deepEqual(
    tier
      .member("a")
      .takeHappenings()
      .map(({ kind }) => kind),
    ["read"],
  );
});

test("redisraft-13: a command forwarded to a former leader is not forwarded again", () => {
  const tier = tierWithLeader();
  tier.isolate("b");
  tier.at("a", (core) => core.transferLeadership("c"));
  tier.settle();
  tier.pass(3);
  assert.deepEqual(leaderIds(tier), ["c"]);
  tier.heal();

  // b does not know yet that c is the leader, so it forwards the command to a.
  tier.at("b", (core) => core.forward(READ, new TextEncoder().encode("x")));
  const delivered = tier.settle();

  assert.equal(messageKinds(delivered).filter((kind) => kind === "propose").length, 1);
  const results = tier
    .member("b")
    .takeHappenings()
    .filter(({ kind }) => kind === "forwarded");
  assert.equal(results.length, 1);
  const copies = tier.members.map(({ core }) =>
    Array.from({ length: core.lastPosition.index }, (_, at) => core.entry(at + 1)).filter(
      (entry) => entry?.kind === "command",
    ),
  );
  assert.deepEqual(
    copies.map(({ length }) => length),
    [0, 0, 0],
  );
});
