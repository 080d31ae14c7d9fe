/** One test for each rule about the log in the Raft paper and Ongaro's dissertation. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { SteppedTier } from "../../../../test/support/raft/tier.js";
import { ZERO_POSITION } from "../entry.js";
import type { RaftEntry, Position } from "../entry.js";
import type { RaftMessage } from "../message.js";

const ABC = { voters: ["a", "b", "c"] };

describe("section 5.3, log replication", () => {
  test("a leader appends a command and sends it to all others", () => {
    const tier = tierWithLeader();

    const result = tier.propose("a", "x");

    assert.deepEqual(result, { isAccepted: true, first: { index: 2, term: 1 } });
    assert.deepEqual(
      tier.queue.map((message) => [message.to, message.kind === "append" && message.entries.length]),
      [
        ["b", 1],
        ["c", 1],
      ],
    );
  });

  test("an entry is committed when a quorum has it", () => {
    const tier = tierWithLeader();
    tier.propose("a", "x");

    tier.deliver((message) => message.to === "b");
    assert.equal(tier.core("a").commitIndex, 1);
    tier.deliver((message) => message.from === "b");

    assert.equal(tier.core("a").commitIndex, 2);
  });

  test("a leader counts only its durable entries toward the quorum", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    tier.elect("a");
    tier.member("a").isDiskSlow = true;
    tier.propose("a", "x");

    tier.deliver((message) => message.to === "b");
    tier.deliver((message) => message.from === "b");
    assert.equal(tier.core("a").commitIndex, 1);
    tier.member("a").persist();

    assert.equal(tier.core("a").commitIndex, 2);
  });

  test("a follower acknowledges only durable entries", () => {
    const tier = tierWithLeader();
    tier.member("b").isDiskSlow = true;
    tier.propose("a", "x");
    tier.deliver((message) => message.to === "b");

    assert.deepEqual(
      tier.queue.filter((message) => message.from === "b"),
      [],
    );
    tier.member("b").persist();

    assert.equal(tier.queue.filter((message) => message.from === "b").length, 1);
  });

  test("committing an entry commits all before it, and followers learn of it", () => {
    const tier = tierWithLeader();
    tier.isolate("c");
    tier.propose("a", "x");
    tier.propose("a", "y");
    tier.settle();
    tier.heal();
    tier.pass(1);

    assert.deepEqual(
      tier.members.map((member) => member.core.commitIndex),
      [3, 3, 3],
    );
    assert.deepEqual(applied(tier, "c"), ["2 x", "3 y"]);
  });

  test("a follower rejects an append whose previous entry is not in its log", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 2, [1]);

    tier.give(append({ term: 2, previous: { index: 2, term: 2 }, entries: [entry(3, 2)] }));
    tier.give(append({ term: 2, previous: { index: 1, term: 2 }, entries: [entry(2, 2)] }));

    assert.deepEqual(tier.terms("a"), [1]);
    assert.deepEqual(
      tier.queue.map((message) => message.kind === "appendReply" && message.isAccepted),
      [false, false],
    );
  });

  test("a follower drops entries that conflict with the leader's, and all after them", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 2, [1, 1, 2, 2]);

    tier.give(append({ term: 3, previous: { index: 2, term: 1 }, entries: [entry(3, 3)] }));

    assert.deepEqual(tier.terms("a"), [1, 1, 3]);
  });

  test("a stale append without conflicts does not truncate the follower's log", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 1, [1, 1, 1, 1]);

    tier.give(append({ term: 1, previous: { index: 1, term: 1 }, entries: [entry(2, 1)] }));

    assert.deepEqual(tier.terms("a"), [1, 1, 1, 1]);
    // The later entries were not compared, so they are not acknowledged.
    const [reply] = tier.queue;
    assert.equal(reply?.kind === "appendReply" && reply.isAccepted && reply.match, 2);
  });

  test("a follower adopts the leader's commit index only as far as the logs are known to match", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 1, [1, 1, 1, 1]);

    tier.give(append({ term: 1, previous: { index: 1, term: 1 }, entries: [entry(2, 1)], commit: 4 }));
    assert.equal(tier.core("a").commitIndex, 2);
    tier.give(append({ term: 1, previous: { index: 4, term: 1 }, entries: [], commit: 3 }));

    assert.equal(tier.core("a").commitIndex, 3);
  });

  test("a committed entry is never replaced, whatever a message holds", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 1, [1, 1]);
    tier.give(append({ term: 1, previous: { index: 2, term: 1 }, entries: [], commit: 1 }));

    tier.give(append({ term: 2, previous: ZERO_POSITION, entries: [entry(1, 1), entry(2, 2)] }));

    assert.deepEqual(tier.terms("a"), [1, 2]);
  });

  const otherLogs: Record<string, RaftMessage> = {
    "an entry": append({ term: 5, previous: { index: 1, term: 1 }, entries: [entry(2, 4), entry(3, 4)] }),
    "what its entries follow": append({ term: 5, previous: { index: 2, term: 4 }, entries: [entry(3, 4)] }),
    "the end of a snapshot": { from: "b", to: "a", term: 5, kind: "installSnapshot", ...snapshotAt(2, 4) },
  };
  for (const [name, message] of Object.entries(otherLogs)) {
    test(`a follower throws if ${name} in the leader's message conflicts with a committed entry`, () => {
      const tier = new SteppedTier(ABC);
      tier.given("a", 1, [1, 1, 1]);
      tier.give(append({ term: 1, previous: { index: 3, term: 1 }, entries: [], commit: 3 }));

      assert.throws(() => tier.give(message), {
        name: "InvariantViolation",
        message: /Entry 2 is committed here with term 1, but the leader has it with term 4/,
      });
      assert.deepEqual(tier.terms("a"), [1, 1, 1]);
    });
  }

  const leaderTerms = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
  const figure7 = {
    "(a) lacks the last": [1, 1, 1, 4, 4, 5, 5, 6, 6],
    "(b) lacks many": [1, 1, 1, 4],
    "(c) has one more": [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
    "(d) has two of another term more": [1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
    "(e) lacks some and has others": [1, 1, 1, 4, 4, 4, 4],
    "(f) was a leader of its own": [1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
  };
  for (const [name, terms] of Object.entries(figure7)) {
    test(`figure 7: a follower's log converges to the leader's when it ${name.slice(4)} ${name.slice(0, 3)}`, () => {
      const tier = new SteppedTier(ABC);
      tier.given("a", 7, leaderTerms);
      tier.given("b", 7, terms);
      tier.given("c", 7, leaderTerms);
      tier.isolate("b");
      tier.elect("a");
      tier.heal();

      tier.pass(3);

      assert.deepEqual(tier.terms("a"), [...leaderTerms, 8]);
      assert.deepEqual(tier.terms("b"), [...leaderTerms, 8]);
      assert.equal(tier.core("b").commitIndex, 11);
    });
  }
});

describe("section 5.4.2, committing entries from previous terms", () => {
  test("figure 8: an entry of an earlier term on a quorum is not committed by counting", () => {
    const tier = new SteppedTier({ voters: ["a", "b", "c", "d", "e"] });
    // a to e are S1 to S5. S1 is the leader of term 4 and has replicated entry 2 (term 2) to S3.
    tier.given("a", 3, [1, 2]);
    tier.given("b", 3, [1, 2]);
    tier.given("c", 3, [1]);
    tier.given("d", 3, [1]);
    tier.given("e", 3, [1, 3]);
    tier.isolate("e");
    tier.at("a", (core) => core.campaign());
    tier.deliver();
    tier.deliver();
    tier.deliver();
    tier.deliver();
    assert.equal(tier.core("a").role, "leader");
    tier.drop();

    for (const from of ["b", "c"]) {
      tier.give({ from, to: "a", term: 4, kind: "appendReply", isAccepted: true, match: 2 });
    }
    assert.equal(tier.core("a").commitIndex, 0);
    for (const from of ["b", "c"]) {
      tier.give({ from, to: "a", term: 4, kind: "appendReply", isAccepted: true, match: 3 });
    }

    assert.equal(tier.core("a").commitIndex, 3);
  });
});

describe("section 5.5, crashes", () => {
  test("acknowledged entries survive a crash", () => {
    const tier = tierWithLeader();
    tier.isolate("c");
    tier.propose("a", "x");
    tier.settle();

    tier.crash("b");
    tier.restart("b");

    assert.deepEqual(tier.terms("b"), [1, 1]);
  });

  test("a duplicated append is idempotent", () => {
    const tier = tierWithLeader();
    tier.propose("a", "x");
    const message = tier.queue.find(({ to }) => to === "b");
    assert(message !== undefined);

    tier.give(message);
    const once = tier.core("b").status();
    tier.give(message);

    assert.deepEqual(tier.core("b").status(), once);
  });
});

describe("section 7, log compaction", () => {
  test("a member discards the entries that its snapshot covers and keeps replicating", () => {
    const tier = tierWithLeader();
    tier.propose("a", "x", "y");
    tier.settle();

    tier.member("a").snapshot(0);

    assert.deepEqual(tier.core("a").base, { index: 3, term: 1 });
    tier.propose("a", "z");
    tier.settle();
    assert.deepEqual(applied(tier, "b"), ["2 x", "3 y", "4 z"]);
  });

  test("a follower that needs compacted entries gets the snapshot and the entries after it", () => {
    const tier = tierWithLeader();
    tier.isolate("c");
    tier.propose("a", "x", "y");
    tier.settle();
    tier.member("a").snapshot(0);
    tier.propose("a", "z");
    tier.settle();
    tier.heal();

    tier.pass(2);

    assert.deepEqual(tier.core("c").base, { index: 3, term: 1 });
    assert.deepEqual(applied(tier, "c"), ["4 z"]);
  });

  test("a snapshot replaces the whole log if the log does not contain its last entry", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 2, [1, 2, 2, 2, 2]);

    tier.give({ from: "b", to: "a", term: 3, kind: "installSnapshot", ...snapshotAt(3, 3) });

    const { base, last, commit, persisted } = tier.core("a").status();
    assert.deepEqual({ base, last }, { base: { index: 3, term: 3 }, last: { index: 3, term: 3 } });
    assert.deepEqual([commit, persisted], [3, 3]);
  });

  test("a snapshot of a prefix of the log keeps the entries after it", () => {
    const tier = new SteppedTier(ABC);
    tier.given("a", 3, [1, 3, 3, 3]);

    tier.give({ from: "b", to: "a", term: 3, kind: "installSnapshot", ...snapshotAt(2, 3) });

    assert.deepEqual(tier.terms("a"), [1, 3, 3, 3]);
    assert.equal(tier.core("a").commitIndex, 2);
  });

  test("an old snapshot changes nothing", () => {
    const tier = tierWithLeader();
    tier.propose("a", "x");
    tier.settle();
    const before = tier.core("b").status();

    tier.give({ from: "a", to: "b", term: 1, kind: "installSnapshot", ...snapshotAt(1, 1) });

    assert.deepEqual(tier.core("b").status(), before);
  });

  test("a snapshot older than the log's base changes nothing", () => {
    const tier = tierWithLeader();
    tier.propose("a", "x", "y");
    tier.settle();
    tier.member("b").snapshot(0);
    const before = tier.core("b").status();

    tier.give({ from: "a", to: "b", term: 1, kind: "installSnapshot", ...snapshotAt(2, 1) });

    assert.deepEqual(tier.core("b").status(), before);
  });

  test("installing a snapshot sets the membership as of its last entry", () => {
    const tier = new SteppedTier(ABC);
    const membership = [{ id: "b", role: "voter" as const, address: "" }];

    tier.give({ from: "b", to: "a", term: 3, kind: "installSnapshot", ...snapshotAt(3, 3), membership });

    assert.deepEqual(tier.core("a").membership, membership);
  });
});

describe("dissertation, section 10.2", () => {
  test("10.2.1: a leader replicates an entry in parallel with its own disk write", () => {
    const tier = tierWithLeader();
    tier.member("a").isDiskSlow = true;

    tier.propose("a", "x");

    assert.equal(tier.queue.filter((message) => message.kind === "append").length, 2);
    assert.equal(tier.core("a").status().persisted, 1);
  });

  test("10.2.2: entries proposed during a write are batched on disk and pipelined to peers", () => {
    const tier = tierWithLeader();
    tier.member("a").isDiskSlow = true;
    for (const text of ["x", "y", "z"]) tier.propose("a", text);

    const toB = tier.queue.filter(({ to }) => to === "b");
    assert.equal(toB.length, 3);
    tier.member("a").persist();
    tier.member("a").persist();

    assert.equal(tier.core("a").status().persisted, 4);
    assert.equal(tier.member("a").isWriting, false);
  });
});

function tierWithLeader(): SteppedTier {
  const tier = new SteppedTier(ABC);
  tier.elect("a");
  return tier;
}

function entry(index: number, term: number): RaftEntry {
  return { index, term, kind: "command", payload: new TextEncoder().encode(`of ${term}`) };
}

/** An append from the leader b to a. */
function append(
  fields: Pick<RaftMessage, "term"> & { previous?: Position; entries: readonly RaftEntry[]; commit?: number },
): RaftMessage {
  const { term, previous = ZERO_POSITION, entries, commit = 0 } = fields;
  return { from: "b", to: "a", term, kind: "append", previous, entries, commit };
}

function snapshotAt(index: number, term: number) {
  return { last: { index, term }, membership: new SteppedTier(ABC).founders };
}

function applied(tier: SteppedTier, id: string): readonly string[] {
  return tier
    .member(id)
    .takeHappenings()
    .flatMap((happening) =>
      happening.kind === "applied" && happening.entry.kind === "command"
        ? [`${happening.entry.index} ${new TextDecoder().decode(happening.entry.payload)}`]
        : [],
    );
}
