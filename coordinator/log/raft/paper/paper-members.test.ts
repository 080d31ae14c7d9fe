/** One test for each rule about membership changes and leadership transfer in Ongaro's dissertation. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { SteppedTier } from "../../../../test/support/raft/tier.js";
import { encodeMembership, findMember, voterIds } from "../membership/membership.js";
import type { MembershipChange } from "../membership/membership.js";

describe("dissertation, section 3.10, leadership transfer", () => {
  test("the successor has the whole log before it is told to campaign", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.member("b").isDiskSlow = true;
    tier.propose("a", "x");
    tier.settle();

    tier.at("a", (core) => core.transferLeadership("b"));
    assert.deepEqual(kinds(tier), []);
    tier.member("b").persist();
    tier.deliver((message) => message.from === "b");

    assert(kinds(tier).includes("timeoutNow"));
  });

  test("a leader refuses proposals during a transfer", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.at("a", (core) => core.transferLeadership("b"));

    assert.deepEqual(tier.propose("a", "x"), { isAccepted: false, reason: "transferring" });
    assert.deepEqual(change(tier, "a", { kind: "remove", id: "c" }), "transferring");
  });

  test("the successor wins a new term immediately, although the others are in contact with the leader", () => {
    const tier = tierWithLeader("a", "b", "c");

    tier.at("a", (core) => core.transferLeadership("b"));
    tier.settle();

    assert.deepEqual([tier.core("b").role, tier.core("b").term], ["leader", 2]);
  });

  test("the leader aborts the transfer after an election timeout and accepts proposals again", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.at("a", (core) => core.transferLeadership("b"));
    tier.drop();

    tier.pass(10);

    assert.equal(tier.core("a").status().transferringTo, null);
    assert.equal(tier.propose("a", "x").isAccepted, true);
  });

  test("a transfer ends when the leader steps down", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.at("a", (core) => core.transferLeadership("b"));
    tier.drop();
    tier.give({ from: "c", to: "a", term: 5, kind: "heartbeatReply", round: 0, commit: 0 });

    tier.pass(10);
    const leader = tier.members.find((member) => member.core.role === "leader");

    assert(leader !== undefined);
    assert.equal(tier.propose(leader.id, "x").isAccepted, true);
  });

  test("the successor gets timeoutNow only once, even if it sends more acknowledgements", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.at("a", (core) => core.transferLeadership("b"));
    const sentCount = kinds(tier).filter((kind) => kind === "timeoutNow").length;

    tier.give({ from: "b", to: "a", term: 1, kind: "appendReply", isAccepted: true, match: 1 });

    assert.equal(sentCount, 1);
    assert.equal(kinds(tier).filter((kind) => kind === "timeoutNow").length, 1);
  });

  test("the default successor is the most up-to-date voter", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.member("b").isDiskSlow = true;
    tier.propose("a", "x");
    tier.settle();

    assert.deepEqual(
      tier.at("a", (core) => core.transferLeadership()),
      { isAccepted: true, to: "c" },
    );
  });

  test("a learner ignores timeoutNow", () => {
    const tier = new SteppedTier({ voters: ["a", "b"], learners: ["d"] });
    tier.elect("a");

    tier.give({ from: "a", to: "d", term: 1, kind: "timeoutNow" });

    assert.deepEqual([tier.core("d").role, tier.core("d").term], ["follower", 1]);
  });

  test("only the leader of the term can make a member campaign", () => {
    const tier = tierWithLeader("a", "b", "c");

    tier.give({ from: "c", to: "b", term: 1, kind: "timeoutNow" });

    assert.equal(tier.core("b").role, "follower");
  });
});

describe("dissertation, section 4.1, safety of membership changes", () => {
  test("a change takes effect when it is appended, on the leader and on followers", () => {
    const tier = tierWithLeader("a", "b", "c");

    change(tier, "a", { kind: "remove", id: "c" });
    assert.deepEqual(voterIds(tier.core("a").membership), ["a", "b"]);
    tier.deliver((message) => message.to === "b");

    assert.deepEqual(voterIds(tier.core("b").membership), ["a", "b"]);
    assert.equal(tier.core("b").commitIndex, 1);
  });

  test("overwriting a change restores the previous membership", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.isolate("a");
    change(tier, "a", { kind: "remove", id: "c" });
    tier.pass(12);
    tier.heal();

    tier.pass(20);

    assert.deepEqual(voterIds(tier.core("a").membership), ["a", "b", "c"]);
  });

  test("a second change waits until the first is committed", () => {
    const tier = tierWithLeader("a", "b", "c");
    change(tier, "a", { kind: "add", id: "d", address: "" });

    assert.equal(change(tier, "a", { kind: "add", id: "e", address: "" }), "changeInProgress");
    tier.settle();

    assert.equal(change(tier, "a", { kind: "add", id: "e", address: "" }), "accepted");
  });

  test("an uncommitted change from an earlier leader stays in effect", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.isolate("c");
    change(tier, "a", { kind: "remove", id: "c" });
    tier.deliver((message) => message.to === "b");
    tier.crash("a");
    tier.heal();

    tier.at("b", (core) => core.campaign());
    tier.settle();

    // c's removal is in effect on b, so b cannot win without a's vote.
    assert.notEqual(tier.core("b").role, "leader");
  });

  test("the 2015 bug: no change before an entry of the leader's own term is committed", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c", "d"] });
    tier.at("a", (core) => core.campaign());
    for (let step = 0; step < 4; step++) tier.deliver();
    assert.equal(tier.core("a").role, "leader");

    assert.equal(change(tier, "a", { kind: "remove", id: "d" }), "termNotCommitted");
    tier.settle();

    assert.equal(change(tier, "a", { kind: "remove", id: "d" }), "accepted");
  });

  test("a member votes for a candidate that is not in its membership", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    const last = { index: 0, term: 0 };

    tier.give({ from: "d", to: "a", term: 1, kind: "vote", last, isTransfer: false });

    assert.equal(tier.core("a").status().vote, "d");
  });

  test("a member follows a leader that is not in its membership", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });

    tier.give({ from: "d", to: "a", term: 1, kind: "heartbeat", round: 0 });

    assert.equal(tier.core("a").leaderId, "d");
  });

  test("a learner grants votes, because it may have been promoted without knowing", () => {
    // a and b know that d is a voter, but d's log lacks the promotion. Then a and c crash.
    const tier = tierWithLeader("a", "b", "c");
    tier.start("d");
    change(tier, "a", { kind: "add", id: "d", address: "" });
    tier.settle();
    change(tier, "a", { kind: "promote", id: "d" });
    tier.cut("a", "d");
    tier.settle();
    tier.crash("a");
    tier.crash("c");
    assert.equal(findMember(tier.core("d").membership, "d")?.role, "learner");

    tier.tick(["d"], 10);
    tier.at("b", (core) => core.campaign());
    tier.settle();

    // Two of four are not enough, but d's vote is among them.
    assert.deepEqual(tier.core("b").status().votes, [
      { voter: "b", isGranted: true },
      { voter: "d", isGranted: true },
    ]);
  });

  test("a member without a membership neither votes nor campaigns", () => {
    const tier = tierWithLeader("a", "b", "c");
    const wiped = tier.start("d");
    const last = { index: 9, term: 9 };

    tier.give({ from: "a", to: "d", term: 9, kind: "vote", last, isTransfer: true });
    tier.give({ from: "a", to: "d", term: 9, kind: "preVote", last });
    tier.tick(["d"], 100);
    tier.at("d", (core) => core.campaign());

    assert.deepEqual([wiped.core.role, wiped.core.term], ["follower", 0]);
    assert.deepEqual(tier.queue, []);
  });
});

describe("dissertation, section 4.2.1, catching up new members", () => {
  test("a learner receives the log and does not count for quorums", () => {
    const tier = tierWithLeader("a");
    tier.start("d");
    change(tier, "a", { kind: "add", id: "d", address: "d:1" });
    tier.isolate("d");

    tier.propose("a", "x");
    assert.equal(tier.core("a").commitIndex, 3);
    tier.heal();
    tier.pass(2);

    assert.deepEqual(tier.terms("d"), [1, 1, 1]);
    assert.equal(findMember(tier.core("d").membership, "d")?.address, "d:1");
  });

  test("a learner does not campaign", () => {
    const tier = new SteppedTier({ voters: ["a"], learners: ["d"] });

    tier.tick(["d"], 100);

    assert.equal(tier.core("d").role, "follower");
    assert.equal(tier.core("d").term, 0);
  });

  test("a learner is promoted only when it has nearly caught up and is reachable", () => {
    const tier = new SteppedTier({ voters: ["a"], learners: ["d"], config: { maxPromotionLag: 2 } });
    tier.settle();
    tier.isolate("d");
    for (const text of ["x", "y", "z"]) tier.propose("a", text);

    assert.equal(change(tier, "a", { kind: "promote", id: "d" }), "learnerLags");
    tier.heal();
    tier.pass(2);
    assert.equal(change(tier, "a", { kind: "promote", id: "d" }), "accepted");
  });

  test("a learner whose disk was wiped is not promoted on its earlier acknowledgements", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.start("d");
    change(tier, "a", { kind: "add", id: "d", address: "" });
    tier.pass(2);

    tier.member("d").wipe([]);
    tier.pass(2);

    assert.equal(change(tier, "a", { kind: "promote", id: "d" }), "learnerLags");
    assert.equal(
      tier
        .core("a")
        .status()
        .peers.find((peer) => peer.id === "d")?.hasLostEntries,
      true,
    );
  });
});

describe("dissertation, section 4.2.2, removing the current leader", () => {
  test("the leader stays leader until its removal is committed, without counting itself", () => {
    const tier = tierWithLeader("a", "b", "c");
    change(tier, "a", { kind: "remove", id: "a" });

    tier.deliver((message) => message.to === "b");
    tier.deliver((message) => message.from === "b");
    assert.equal(tier.core("a").role, "leader");
    tier.settle();

    assert.equal(tier.core("a").role, "follower");
    assert.deepEqual(voterIds(tier.core("b").membership), ["b", "c"]);
    assert(tier.members.some((member) => member.id !== "a" && member.core.role === "leader"));
  });

  test("a member can campaign while its removal is uncommitted, because only its log may be able to win", () => {
    const tier = tierWithLeader("a", "b");
    tier.isolate("b");
    change(tier, "a", { kind: "remove", id: "a" });
    tier.tick(["a"], 10);
    assert.equal(tier.core("a").role, "follower");
    tier.drop();
    tier.heal();

    tier.pass(60);

    assert.deepEqual(voterIds(tier.core("b").membership), ["b"]);
    assert.equal(tier.core("b").role, "leader");
  });
});

describe("availability during membership changes", () => {
  test("the last voter cannot be removed or demoted", () => {
    const tier = tierWithLeader("a");

    assert.equal(change(tier, "a", { kind: "remove", id: "a" }), "lastVoter");
    assert.equal(change(tier, "a", { kind: "demote", id: "a" }), "lastVoter");
  });

  test("a voter cannot be removed if too few of the others are reachable", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.pass(1);
    tier.crash("c");
    tier.pass(10);

    assert.equal(change(tier, "a", { kind: "remove", id: "b" }), "quorumAway");
    assert.equal(change(tier, "a", { kind: "demote", id: "b" }), "quorumAway");
    assert.equal(change(tier, "a", { kind: "remove", id: "c" }), "accepted");
  });

  test("a new leader cannot remove a voter until enough of the others have responded", () => {
    const tier = tierWithLeader("a", "b", "c", "d", "e");
    tier.crash("d");
    tier.crash("e");
    tier.at("a", (core) => core.transferLeadership("b"));
    tier.settle();
    assert.equal(tier.core("b").role, "leader");

    // d and e have not timed out yet, but have not responded in this term either.
    assert.equal(change(tier, "b", { kind: "remove", id: "c" }), "quorumUnheard");
    tier.pass(10);
    assert.equal(change(tier, "b", { kind: "remove", id: "c" }), "quorumAway");
  });

  test("the leader drops an unreachable removed member after an election timeout", () => {
    const tier = tierWithLeader("a", "b", "c");
    tier.crash("c");
    tier.at("a", (core) => core.reportUnreachable("c"));
    change(tier, "a", { kind: "remove", id: "c" });
    tier.settle();

    tier.pass(10);

    assert.deepEqual(
      tier
        .core("a")
        .status()
        .peers.map((peer) => peer.id),
      ["b"],
    );
  });

  test("a removed member learns of its removal and stops campaigning", () => {
    const tier = tierWithLeader("a", "b", "c");
    change(tier, "a", { kind: "remove", id: "c" });
    tier.settle();

    tier.pass(100);

    assert.deepEqual(voterIds(tier.core("c").membership), ["a", "b"]);
    assert.deepEqual([tier.core("c").role, tier.core("c").term], ["follower", 1]);
    assert.deepEqual(
      tier
        .core("a")
        .status()
        .peers.map((peer) => peer.id),
      ["b"],
    );
  });

  test("the leader resets the progress of a member that is added again with the same id", () => {
    const tier = tierWithLeader("a", "b", "c");
    // c has not yet learned of its removal.
    tier.cut("a", "c");
    tier.at("a", (core) => core.reportUnreachable("c"));
    change(tier, "a", { kind: "remove", id: "c" });
    tier.settle();
    assert.equal(
      tier
        .core("a")
        .status()
        .peers.find((peer) => peer.id === "c")?.match,
      1,
    );
    change(tier, "a", { kind: "add", id: "c", address: "" });

    const progress = tier
      .core("a")
      .status()
      .peers.find((peer) => peer.id === "c");

    assert.equal(progress?.match, 0);
  });

  test("a change that shrinks the quorum to the leader alone commits immediately", () => {
    const tier = tierWithLeader("a", "b");
    tier.pass(1);

    change(tier, "a", { kind: "demote", id: "b" });

    assert.equal(tier.core("a").commitIndex, 2);
  });

  test("a membership entry is readable JSON, sorted by id", () => {
    const [b, a] = [..."ba"].map((id) => ({ id, role: "voter" as const, address: "" }));
    assert(a !== undefined && b !== undefined);

    const text = new TextDecoder().decode(encodeMembership([b, a]));

    assert.equal(text, '[{"id":"a","role":"voter","address":""},{"id":"b","role":"voter","address":""}]');
  });
});

/** A tier whose first voter is the leader. */
function tierWithLeader(...voters: readonly string[]): SteppedTier {
  const tier = new SteppedTier({ voters });
  const [first = ""] = voters;
  if (voters.length > 1) tier.elect(first);
  return tier;
}

function change(tier: SteppedTier, id: string, requested: MembershipChange): string {
  const result = tier.at(id, (core) => core.proposeMembership(requested));
  return result.isAccepted ? "accepted" : result.reason;
}

function kinds(tier: SteppedTier): readonly string[] {
  return tier.queue.map((message) => message.kind);
}
