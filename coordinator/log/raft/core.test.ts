/** The contract between the core and its runner. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { fc, runs } from "../../../test/support/properties.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { SteppedTier } from "../../../test/support/raft/tier.js";
import { RAFT_DEFAULTS } from "./config.js";
import type { RestoredState } from "./config.js";
import { RaftCore } from "./core.js";
import { ZERO_POSITION, entryBytes, NO_HARD_STATE } from "./entry.js";
import { InvariantViolation } from "./invariant.js";
import { foundingEntry } from "./membership/membership.js";
import { isIdle } from "./ready.js";

const MEMBERS = ["a", "b", "c"].map((id) => ({ id, role: "voter" as const, address: "" }));
const [ALONE] = MEMBERS;

describe("startup", () => {
  test("the core resumes with its stored term, vote and commit index", () => {
    const core = start({ hardState: { term: 3, vote: "b", commit: 1 }, entries: entriesOf(1, 3) });

    const { term, vote, commit, role } = core.status();

    assert.deepEqual({ term, vote, commit, role }, { term: 3, vote: "b", commit: 1, role: "follower" });
  });

  test("the core delivers the committed entries after the snapshot again", () => {
    const core = start({ hardState: { term: 3, vote: null, commit: 2 }, entries: entriesOf(1, 3, 3) });

    assert.deepEqual(
      core.ready().committed.map((entry) => entry.index),
      [1, 2],
    );
  });

  test("only entries after the stored commit index count as uncommitted", () => {
    const core = start({ hardState: { term: 3, vote: null, commit: 2 }, entries: entriesOf(1, 3, 3) });

    assert.equal(core.status().uncommittedBytes, entryBytes({ payload: new Uint8Array(1) }));
  });

  test("the core reads the initial membership from the founding entry", () => {
    const core = start({ base: { last: ZERO_POSITION, membership: [] }, entries: [foundingEntry(MEMBERS)] });

    assert.deepEqual(core.membership, MEMBERS);
  });

  test("after a crash between a snapshot and its hard state, the term is raised and the vote cleared", () => {
    const base = { last: { index: 9, term: 5 }, membership: MEMBERS };

    const core = start({ hardState: { term: 3, vote: "b", commit: 2 }, base });

    const { term, vote, commit } = core.status();
    assert.deepEqual({ term, vote, commit }, { term: 5, vote: null, commit: 9 });
    assert.deepEqual(core.ready().write?.hardState, { term: 5, vote: null, commit: 9 });
  });

  test("the core refuses to start if committed entries are missing or the log has a gap", () => {
    const tooShort = () => start({ hardState: { term: 3, vote: null, commit: 4 }, entries: entriesOf(1, 3) });
    const withHole = () => start({ entries: entriesOf(1, 1, 1).filter((entry) => entry.index !== 2) });

    assert.throws(tooShort, InvariantViolation);
    assert.throws(withHole, InvariantViolation);
  });

  test("the core refuses an election timeout that is not longer than the heartbeat interval", () => {
    const config = { ...RAFT_DEFAULTS, id: "a", random: () => 0, heartbeatTicks: 20 };

    assert.throws(() => new RaftCore(config, restored({})), InvariantViolation);
  });

  test("a single voter becomes leader after its first write", () => {
    const core = start({ base: { last: ZERO_POSITION, membership: ALONE === undefined ? [] : [ALONE] } });

    core.persisted(core.ready().write?.id ?? 0);

    assert.equal(core.role, "leader");
  });
});

describe("ready()", () => {
  test("is idle when there is no work", () => {
    const core = start({});
    core.ready();

    assert.equal(isIdle(core.ready()), true);
  });

  test("returns the next write only after the previous one is durable", () => {
    const tier = tierWithLeader();
    tier.member("a").isDiskSlow = true;
    const core = tier.core("a");
    core.propose([new Uint8Array(1)]);
    const first = core.ready().write;
    core.propose([new Uint8Array(1), new Uint8Array(1)]);

    assert.equal(core.ready().write, null);
    core.persisted(first?.id ?? 0);

    assert.equal(core.ready().write?.entries.length, 2);
  });

  test("defers an acknowledgement while a write is in flight, even if it needs no write itself", () => {
    const tier = tierWithLeader();
    tier.propose("a", "x");
    const [message] = tier.queue.filter(({ to }) => to === "b");
    assert(message !== undefined);
    const core = tier.core("b");
    core.step(message);
    const write = core.ready().write;
    core.step(message);

    assert.deepEqual(core.ready().messages, []);
    core.persisted(write?.id ?? 0);

    assert.deepEqual(
      core.ready().messages.map(({ kind }) => kind),
      ["appendReply"],
    );
  });

  test("returns committed entries in order, in limited batches, and only once they are durable locally", () => {
    const tier = new SteppedTier({ voters: ["a"], config: { maxCommittedBytes: 100 } });
    const core = tier.core("a");
    core.propose(Array.from({ length: 5 }, () => new Uint8Array(10)));
    const { write, committed } = core.ready();
    assert.deepEqual(committed, []);
    core.persisted(write?.id ?? 0);

    const batches: number[][] = [];
    for (let ready = core.ready(); ready.committed.length > 0; ready = core.ready()) {
      batches.push(ready.committed.map((entry) => entry.index));
    }

    assert.deepEqual(batches, [[2, 3], [4, 5], [6]]);
  });

  test("counts a candidate's own vote when the write that contains it is durable, not an earlier write", () => {
    const core = start({ base: { last: ZERO_POSITION, membership: MEMBERS.slice(0, 2) } });
    const entry = { ...foundingEntry(MEMBERS.slice(0, 1)), term: 2 };
    const previous = ZERO_POSITION;
    core.step({ from: "b", to: "a", term: 2, kind: "append", previous, entries: [entry], commit: 1 });
    const first = core.ready().write;
    // b made a the only voter and then went down.
    core.tick();

    core.persisted(first?.id ?? 0);
    assert.equal(core.role, "candidate");
    core.persisted(core.ready().write?.id ?? 0);

    assert.equal(core.role, "leader");
  });

  test("reports a leadership change once", () => {
    const core = start({});
    core.step({ from: "b", to: "a", term: 2, kind: "heartbeat", round: 0 });

    assert.deepEqual(core.ready().leadership, { role: "follower", term: 2, leaderId: "b" });
    core.step({ from: "b", to: "a", term: 2, kind: "heartbeat", round: 0 });

    assert.equal(core.ready().leadership, null);
  });

  test("returns a value that later calls do not mutate", () => {
    const tier = tierWithLeader();
    const core = tier.core("a");
    core.propose([new Uint8Array(1)]);
    const ready = core.ready();
    const before = structuredClone(ready);

    core.propose([new Uint8Array(1)]);
    core.step({ from: "b", to: "a", term: 9, kind: "heartbeat", round: 0 });
    core.ready();

    assert.deepEqual(ready, before);
  });
});

describe("the core throws when the runner breaks the contract", () => {
  const mistakes: Readonly<Record<string, (core: RaftCore) => void>> = {
    "reports a write that does not run": (core) => core.persisted(1),
    "applies what was not handed out": (core) => core.applied(9),
    "applies backwards": (core) => {
      core.applied(1);
      core.applied(0);
    },
    "compacts what is not applied": (core) => core.compact(1, { index: 1, term: 1 }),
    "delivers to the wrong member": (core) =>
      core.step({ from: "b", to: "c", term: 1, kind: "heartbeat", round: 0 }),
    "delivers a member's own message": (core) =>
      core.step({ from: "a", to: "a", term: 1, kind: "heartbeat", round: 0 }),
    "proposes nothing": (core) => void core.propose([]),
  };
  for (const [name, act] of Object.entries(mistakes)) {
    test(`a runner that ${name}`, () => {
      const core = start({ hardState: { term: 1, vote: null, commit: 1 }, entries: entriesOf(1) });
      core.ready();

      assert.throws(() => act(core), InvariantViolation);
    });
  }
});

describe("a stalled disk", () => {
  test("makes the leader step down after an election timeout", () => {
    const tier = tierWithLeader();
    tier.member("a").isDiskSlow = true;
    tier.propose("a", "x");

    tier.pass(9);
    assert.equal(tier.core("a").role, "leader");
    tier.pass(1);

    assert.equal(tier.core("a").role, "follower");
  });

  test("keeps a follower from campaigning, because it could not persist its vote", () => {
    const tier = tierWithLeader();
    tier.member("b").isDiskSlow = true;
    tier.propose("a", "x");
    tier.settle();

    tier.tick(["b"], 100);

    assert.deepEqual([tier.core("b").role, tier.core("b").term], ["follower", 1]);
  });
});

test("the core is deterministic", () => {
  const call = fc.oneof(
    fc.record({ kind: fc.constant("tick" as const), id: fc.constantFrom("a", "b", "c") }),
    fc.record({ kind: fc.constant("propose" as const), id: fc.constantFrom("a", "b", "c") }),
    fc.record({ kind: fc.constant("deliver" as const), id: fc.constantFrom("a", "b", "c") }),
    fc.record({ kind: fc.constant("lose" as const), id: fc.constantFrom("a", "b", "c") }),
    fc.record({ kind: fc.constant("crash" as const), id: fc.constantFrom("a", "b", "c") }),
  );
  fc.assert(
    fc.property(fc.array(call, { maxLength: 200 }), (calls) => {
      const play = () => {
        const tier = new SteppedTier({ voters: ["a", "b", "c"] });
        tier.elect("a");
        for (const { kind, id } of calls) {
          if (kind === "tick") tier.tick([id], 3);
          else if (kind === "propose") tier.propose(id, "x");
          else if (kind === "deliver") tier.deliver(({ to }) => to === id);
          else if (kind === "lose") tier.drop(({ to }) => to === id);
          else {
            tier.crash(id);
            tier.restart(id);
          }
        }
        return tier.members.map((member) => [member.core.status(), member.disk]);
      };

      assert.deepEqual(play(), play());
    }),
    runs(50),
  );
});

test("three members converge despite lost, delayed and reordered messages", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = seededRandom(seed);
    const pick = (ids: readonly string[]): string => ids[Math.floor(random() * ids.length)] ?? "a";
    const tier = new SteppedTier({ voters: ["a", "b", "c"] });
    for (let step = 0; step < 500; step++) {
      const id = pick(["a", "b", "c"]);
      const turn = random();
      if (turn < 0.4) tier.tick([id], 1 + Math.floor(random() * 5));
      else if (turn < 0.52) tier.propose(id, `${step}`);
      else if (turn < 0.57) tier.reverse();
      else if (turn < 0.66) tier.drop(({ to }) => to === id);
      else tier.deliver(({ to }) => to === id);
    }
    tier.drop();

    tier.pass(60);

    const logs = ["a", "b", "c"].map((id) => tier.terms(id));
    assert.deepEqual(logs[1], logs[0], `seed ${seed}`);
    assert.deepEqual(logs[2], logs[0], `seed ${seed}`);
    assert.equal(tier.core("a").commitIndex, logs[0]?.length, `seed ${seed}`);
  }
});

function restored(state: Partial<RestoredState>): RestoredState {
  const base = { last: ZERO_POSITION, membership: MEMBERS };
  return { hardState: NO_HARD_STATE, base, entries: [], ...state };
}

function start(state: Partial<RestoredState>): RaftCore {
  return new RaftCore({ ...RAFT_DEFAULTS, id: "a", random: () => 0 }, restored(state));
}

function entriesOf(...terms: readonly number[]): RestoredState["entries"] {
  return terms.map((term, at) => ({ index: at + 1, term, kind: "command", payload: new Uint8Array(1) }));
}

function tierWithLeader(): SteppedTier {
  const tier = new SteppedTier({ voters: ["a", "b", "c"] });
  tier.elect("a");
  return tier;
}
