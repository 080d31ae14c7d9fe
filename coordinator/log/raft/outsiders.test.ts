/** How members treat messages from a peer that was removed or was never a member. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { SteppedTier } from "../../../test/support/raft/tier.js";
import type { MembershipChange } from "./membership/membership.js";
import type { RaftMessage, MessageBody } from "./message.js";

const REQUEST = { client: "c/1", sequence: 1 };
const PAYLOAD = new TextEncoder().encode("drain all");

describe("a removed member", () => {
  test("has its proposals refused", () => {
    const tier = withoutC();
    const { lastPosition } = tier.core("a");

    send(tier, "a", { kind: "propose", request: REQUEST, payload: PAYLOAD });

    assert.deepEqual(tier.core("a").lastPosition, lastPosition);
    assert.deepEqual(replies(tier), [
      { kind: "proposeReply", request: REQUEST, outcome: { kind: "refused", reason: "notLeader" } },
    ]);
  });

  test("has its reads refused", () => {
    const tier = withoutC();

    send(tier, "a", { kind: "readIndex", request: REQUEST });
    tier.deliver((message) => message.to !== "c");

    assert.deepEqual(replies(tier), [{ kind: "readIndexReply", request: REQUEST, index: null }]);
  });

  const claims: readonly MessageBody[] = [
    { kind: "heartbeatReply", round: 1, commit: 0 },
    { kind: "appendReply", isAccepted: true, match: 1 },
    { kind: "voteReply", isGranted: false },
    { kind: "preVoteReply", askedTerm: 1, isGranted: false },
    { kind: "readIndexReply", request: REQUEST, index: null },
    { kind: "propose", request: REQUEST, payload: PAYLOAD },
    { kind: "readIndex", request: REQUEST },
    { kind: "timeoutNow" },
    { kind: "vote", last: { index: 99, term: 9 }, isTransfer: true },
    { kind: "vote", last: { index: 99, term: 9 }, isTransfer: false },
  ];
  for (const claim of claims) {
    const how = "isTransfer" in claim && claim.isTransfer ? " for a transfer" : "";
    test(`cannot depose the leader with a ${claim.kind} of a later term${how}`, () => {
      const tier = withoutC();

      send(tier, "a", claim, 7);
      send(tier, "b", claim, 7);
      tier.settle();

      assert.deepEqual([tier.core("a").role, tier.core("a").term], ["leader", 1]);
      assert.deepEqual([tier.core("b").leaderId, tier.core("b").term], ["a", 1]);
    });
  }
});

describe("a peer that may be a member", () => {
  test("can propose as soon as the leader has added it as a learner", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    tier.elect("a");
    tier.start("d");
    change(tier, "a", { kind: "add", id: "d", address: "" });

    send(tier, "a", { kind: "propose", request: REQUEST, payload: PAYLOAD }, 1, "d");

    assert.equal(
      new TextDecoder().decode(tier.core("a").entry(tier.core("a").lastPosition.index)?.payload),
      "drain all",
    );
  });

  test("counts as a member until its removal is committed, which may never happen", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    tier.elect("a");
    tier.isolate("a");
    change(tier, "a", { kind: "remove", id: "c" });
    tier.heal();

    send(tier, "a", { kind: "heartbeatReply", round: 0, commit: 0 }, 7);

    assert.deepEqual([tier.core("a").role, tier.core("a").term], ["follower", 7]);
  });

  test("gets the vote of a member that does not know it yet, once the leader has timed out", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    tier.elect("a");
    tier.isolate("b");
    tier.tick(["b"], 10);
    tier.heal();

    send(tier, "b", { kind: "vote", last: { index: 99, term: 9 }, isTransfer: true }, 9, "d");

    assert.deepEqual([tier.core("b").status().vote, tier.core("b").term], ["d", 9]);
  });
});

/** a is the leader and b follows. All three know that c was removed. */
function withoutC(): SteppedTier {
  const tier = new SteppedTier({ voters: ["a", "b", "c"] });
  tier.elect("a");
  change(tier, "a", { kind: "remove", id: "c" });
  tier.settle();
  tier.pass(2);
  tier.drop();
  return tier;
}

function send(tier: SteppedTier, to: string, body: MessageBody, term = 1, from = "c"): void {
  tier.give({ from, to, term, ...body });
}

/** The queued messages to the removed member. */
function replies(tier: SteppedTier): readonly MessageBody[] {
  return tier.queue.filter((message) => message.to === "c").map(bodyOf);
}

function bodyOf({ from: _from, to: _to, term: _term, ...body }: RaftMessage): MessageBody {
  return body;
}

function change(tier: SteppedTier, id: string, requested: MembershipChange): void {
  const result = tier.at(id, (core) => core.proposeMembership(requested));
  assert.equal(result.isAccepted, true);
}
