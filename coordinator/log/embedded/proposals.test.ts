import assert from "node:assert/strict";
import { test } from "node:test";
import type { RaftCore } from "../raft/core.js";
import type { RequestId } from "../raft/message.js";
import { longTest } from "../../../test/support/effort.js";
import { SteppedTier } from "../../../test/support/raft/tier.js";
import { ProposalQueue } from "./proposals.js";

const MANY = 200_000;

longTest("any number of proposals that a new leader overwrote are retried in order", async () => {
  const proposals = new ProposalQueue("c1/1", { maxPendingBytes: Infinity, timeoutMs: 1_000 });
  const core = fakeLeader(1);
  const results = Array.from({ length: MANY }, () => proposals.add(new Uint8Array(0), 0));

  proposals.submit(core.asCore());
  core.commitIndex = MANY;
  core.term = 2;
  proposals.settle(core.asCore());
  proposals.submit(core.asCore());
  core.commitIndex = 2 * MANY;
  proposals.settle(core.asCore());

  const positions = await Promise.all(results);
  assert.deepEqual(positions[0], { index: MANY + 1, term: 2 });
  assert.ok(positions.every(({ index }, at) => index === MANY + 1 + at));
});

test("proposals that the leader refused are forwarded again in their original order", () => {
  const proposals = new ProposalQueue("c1/1", { maxPendingBytes: Infinity, timeoutMs: 1_000 });
  const sent: { request: RequestId; payload: Uint8Array }[] = [];
  const follower = {
    role: "follower",
    leaderId: "c2",
    forward: (request: RequestId, payload: Uint8Array) => sent.push({ request, payload }),
  } as unknown as RaftCore;
  for (const number of [1, 2, 3]) void proposals.add(Uint8Array.of(number), 0);
  proposals.submit(follower);
  void proposals.add(Uint8Array.of(4), 0);

  for (const { request } of sent.splice(0))
    proposals.onForwarded({ request, outcome: { kind: "refused", reason: "transferring" } }, 1);
  proposals.resume();
  proposals.submit(follower);

  assert.deepEqual(
    sent.map(({ payload }) => payload[0]),
    [1, 2, 3, 4],
  );
});

test("proposals that are found overwritten one at a time are retried in their original order", async () => {
  const proposals = new ProposalQueue("c1/1", { maxPendingBytes: Infinity, timeoutMs: 1_000 });
  const core = fakeLeader(1);
  const results = [proposals.add(new Uint8Array(0), 0), proposals.add(new Uint8Array(0), 0)];
  proposals.submit(core.asCore());

  core.term = 2;
  for (const commit of [1, 2]) {
    core.commitIndex = commit;
    proposals.settle(core.asCore());
  }
  proposals.submit(core.asCore());
  core.commitIndex = 4;
  proposals.settle(core.asCore());

  assert.deepEqual(await Promise.all(results), [
    { index: 3, term: 2 },
    { index: 4, term: 2 },
  ]);
});

for (const lost of ["propose", "proposeReply"] as const) {
  test(`after a lost ${lost} and an election, a proposal is retried only if the log cannot have it`, async () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    const proposals = new ProposalQueue("b/1", { maxPendingBytes: Infinity, timeoutMs: 1_000 });
    const settle = (): boolean => {
      tier.settle();
      for (const event of tier.member("b").takeHappenings())
        if (event.kind === "forwarded") proposals.onForwarded(event.result, tier.core("b").term);
      return proposals.settle(tier.core("b"));
    };
    tier.elect("a");
    const result = proposals.add(Uint8Array.of(1), 0);
    tier.at("b", (core) => proposals.submit(core));
    if (lost === "proposeReply") tier.deliver();
    tier.drop(({ kind }) => kind === lost);

    tier.at("a", (core) => core.transferLeadership("c"));
    assert.equal(settle(), lost === "propose");
    tier.at("b", (core) => proposals.submit(core));
    settle();

    if (lost === "propose") assert.deepEqual(await result, { index: 3, term: 2 });
    else await assert.rejects(result, /the leader did not respond/);
    assert.deepEqual(tier.terms("c"), lost === "propose" ? [1, 2, 2] : [1, 1, 2]);
  });
}

test("a former leader's late reply decides a forwarded proposal once, unless it is for an earlier process", async () => {
  const proposals = new ProposalQueue("c1/2", { maxPendingBytes: Infinity, timeoutMs: 1_000 });
  const core = Object.assign(fakeLeader(1), { role: "follower", forward: () => undefined });
  const reply = { kind: "proposeReply", from: "c2", to: "c1", term: 1 } as const;
  const refused = { kind: "refused", reason: "transferring" } as const;
  const [first, position] = [
    { client: "c1/2", sequence: 1 },
    { index: 1, term: 1 },
  ];
  const [appended] = [1, 2].map((number) => proposals.add(Uint8Array.of(number), 0));
  proposals.submit(core.asCore());
  proposals.onForwarded({ request: first, outcome: { kind: "unknown" } }, 2);

  proposals.onLateReply({ ...reply, request: { ...first, client: "c1/1" }, outcome: refused });
  proposals.onLateReply({ ...reply, request: first, outcome: { kind: "appended", position } });
  proposals.onLateReply({ ...reply, request: first, outcome: refused });
  assert.equal(proposals.hasQueued, false);
  proposals.onLateReply({ ...reply, request: { ...first, sequence: 2 }, outcome: refused });
  core.commitIndex = 1;
  proposals.settle(core.asCore());

  assert.equal(proposals.hasQueued, true);
  assert.deepEqual(await appended, position);
});

/** A fake Raft core that is always the leader, and whose term the test can change. */
function fakeLeader(term: number) {
  let last = 0;
  const core = {
    role: "leader",
    term,
    commitIndex: 0,
    propose: (payloads: readonly Uint8Array[]) => {
      const first = { index: last + 1, term: core.term };
      last += payloads.length;
      return { isAccepted: true, first };
    },
    termAt: () => core.term,
    asCore: (): RaftCore => core as unknown as RaftCore,
  };
  return core;
}
