/** Batching, flow control and snapshots in the leader's replication. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SteppedTier } from "../../../../test/support/raft/tier.js";
import type { RaftConfig } from "../config.js";
import { InvariantViolation } from "../invariant.js";
import type { Append, RaftMessage } from "../message.js";

test("entries are split into consecutive appends by size", () => {
  const tier = tierWithLeader({ maxAppendBytes: 100, maxInflightMessages: 10 });

  tier.propose("a", "x".repeat(10), "y".repeat(10), "z".repeat(10));

  assert.deepEqual(
    appends(tier).map(({ previous, entries }) => [previous.index, entries.length]),
    [
      [1, 2],
      [3, 1],
    ],
  );
});

test("proposals between two calls of ready() are batched into one append", () => {
  const tier = tierWithLeader({});
  tier.at("a", (core) => {
    for (let count = 0; count < 10; count++) core.propose([new Uint8Array(1)]);
  });

  assert.deepEqual(
    appends(tier).map(({ entries }) => entries.length),
    [10],
  );
});

test("the leader respects the limit on in-flight messages", () => {
  const tier = tierWithLeader({ maxInflightMessages: 2 });

  for (let count = 0; count < 5; count++) tier.propose("a", "x");

  assert.equal(appends(tier).length, 2);
  tier.settle();
  assert.equal(tier.core("b").lastPosition.index, 6);
});

test("the leader respects the limit on in-flight bytes", () => {
  const tier = tierWithLeader({ maxInflightBytes: 100 });

  for (let count = 0; count < 5; count++) tier.propose("a", "x".repeat(30));

  assert.equal(appends(tier).length, 2);
});

test("a peer at the in-flight limit is checked with an empty append", () => {
  const tier = tierWithLeader({ maxInflightMessages: 1 });
  tier.propose("a", "x");
  tier.propose("a", "y");
  tier.drop();

  tier.tick(["a"], 1);
  tier.deliver(({ kind }) => kind === "heartbeat");
  tier.deliver(({ kind }) => kind === "heartbeatReply");

  assert.deepEqual(
    appends(tier).map(({ previous, entries }) => [previous.index, entries.length]),
    [[2, 0]],
  );
  tier.settle();
  assert.equal(tier.core("b").commitIndex, 3);
});

test("an unreachable peer gets only heartbeats", () => {
  const tier = tierWithLeader({});
  tier.crash("b");
  tier.at("a", (core) => core.reportUnreachable("b"));
  tier.propose("a", "x");
  tier.settle();
  tier.tick(["a"], 5);

  assert.deepEqual([...new Set(tier.queue.map(({ kind }) => kind))], ["heartbeat"]);
});

test("the leader throws if a peer acknowledges an index beyond its log", () => {
  const tier = tierWithLeader({});

  const acknowledge = () =>
    tier.give({ from: "b", to: "a", term: 1, kind: "appendReply", isAccepted: true, match: 9 });

  assert.throws(acknowledge, InvariantViolation);
});

test("a peer gets only one snapshot at a time", () => {
  const tier = tierWithLeader({});
  tier.isolate("b");
  tier.at("a", (core) => core.reportUnreachable("b"));
  tier.drop();
  // a and c form the quorum that commits the entries to compact.
  tier.propose("a", "x");
  tier.settle();
  tier.member("a").snapshot(0);
  tier.heal();
  tier.tick(["a"], 1);
  tier.deliver(({ kind }) => kind === "heartbeat");
  tier.deliver(({ kind }) => kind === "heartbeatReply");
  const sent: RaftMessage[] = [];
  for (let count = 0; count < 3; count++) {
    sent.push(...tier.queue.filter(({ kind }) => kind === "installSnapshot"));
    tier.deliver(({ kind }) => kind !== "installSnapshot");
    tier.tick(["a"], 1);
  }

  assert.equal(new Set(sent).size, 1);
  tier.settle();
  assert.equal(tier.core("b").base.index, 2);
});

test("after a snapshot the peer gets the following entries, not the snapshot again", () => {
  const tier = tierWithLeader({});
  tier.isolate("b");
  tier.at("a", (core) => core.reportUnreachable("b"));
  tier.propose("a", "x");
  tier.settle();
  tier.member("a").snapshot(0);
  tier.propose("a", "y");
  tier.settle();
  tier.heal();
  tier.member("b").isDiskSlow = true;

  tier.pass(3);
  const again = tier.queue.filter(({ kind }) => kind === "installSnapshot");
  tier.member("b").isDiskSlow = false;
  tier.member("b").persist();
  tier.settle();

  assert.deepEqual(again, []);
  assert.deepEqual(tier.terms("b"), [1]);
});

/** a is the leader of b and c. */
function tierWithLeader(config: Partial<RaftConfig>): SteppedTier {
  const tier = new SteppedTier({ voters: ["a", "b", "c"], config });
  tier.elect("a");
  return tier;
}

/** The queued appends to b. */
function appends(tier: SteppedTier): readonly Append[] {
  return tier.queue.filter((message) => message.kind === "append").filter(({ to }) => to === "b");
}
