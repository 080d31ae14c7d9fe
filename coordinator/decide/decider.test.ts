import assert from "node:assert/strict";
import { test } from "node:test";
import { PROCESS_CHECK } from "../../common/model/assignment.js";
import type { Transition } from "../../common/model/decision.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeState } from "../../common/model/node.js";
import type { Observation } from "../../common/model/observation.js";
import {
  PASSED,
  REFUSED,
  TIMED_OUT,
  aCluster,
  aNode,
  aRecord,
  aReport,
  aState,
} from "../../test/support/decision-fixtures.js";
import type { NodeRecord } from "../state/model.js";
import { longTest } from "../../test/support/effort.js";
import { Decider } from "./decider.js";
import type { DeciderStep } from "./decider.js";
import type { NodeEvaluation } from "./decider.js";
import { describeHold } from "./explain.js";
import type { MemberVote } from "./context.js";

const NODE = aNode(1);
const OWN = "coordinator:c1";
/** Late enough that the leader's warm-up is over. */
const LATER_MS = 100_000;

type Fixture = {
  readonly decider: Decider;
  readonly state: ReturnType<typeof aState>;
  readonly see: (observer: string, observation: Observation, atMs: number, consecutive?: number) => void;
  /** Ticks whenever the decider asks, up to `atMs`, and returns the first decision. */
  readonly until: (atMs: number) => readonly Transition[] | null;
  readonly set: (changes: Partial<NodeRecord>) => void;
  readonly explain: (atMs: number) => NodeEvaluation & { readonly hold: string };
};

type Setup = {
  members?: readonly string[];
  agent?: string | null;
  record?: Partial<NodeRecord>;
  startMs?: number;
  cluster?: Parameters<typeof aCluster>[0];
};

function fixture(setup: Setup = {}): Fixture {
  const startMs = setup.startMs ?? 0;
  const state = aState([aCluster(setup.cluster)], [aRecord(NODE, setup.record)]);
  const context = {
    coordinatorId: "c1",
    state,
    members: () => setup.members ?? ["c1"],
    localAgentOf: () => setup.agent ?? null,
    zoneOf: () => "",
    mayProbe: () => true,
  };
  const decider = new Decider(context, startMs);
  if (setup.agent != null) decider.observerConnected(setup.agent, "boot1", startMs);
  decider.onLeadership(true, startMs);
  let nowMs = startMs;
  const now = (atMs: number): { nowMs: number; leaderNowMs: number } => ({ nowMs: atMs, leaderNowMs: atMs });
  return {
    decider,
    state,
    see: (observer, observation, atMs, consecutive = 1) => {
      const refusals = observation === REFUSED ? consecutive : 0;
      decider.onReports(observer, [aReport(NODE, observation, atMs, { consecutive, refusals })], atMs);
    },
    until: (atMs) => {
      let step: DeciderStep = decider.tick(now(nowMs));
      while (step.decision === null && step.nextTickAtMs <= atMs) {
        nowMs = Math.max(nowMs, step.nextTickAtMs);
        step = decider.tick(now(nowMs));
      }
      if (step.decision === null) nowMs = atMs;
      return step.decision;
    },
    set: (changes) => void state.nodes.set(nodeKey(NODE), aRecord(NODE, changes)),
    explain: (atMs) => {
      const evaluation = decider.evaluate(NODE, now(atMs));
      assert.ok(evaluation);
      return { ...evaluation, hold: describeHold(evaluation) };
    },
  };
}

/** Three failures of an agentless node, the last one at `atMs`. */
function fail({ see }: Fixture, atMs: number): void {
  for (const consecutive of [1, 2, 3]) see(OWN, TIMED_OUT, atMs - (3 - consecutive) * 10, consecutive);
}

function settle(fixture: Fixture, atMs: number): void {
  for (let at = 0; at < atMs; at += 1_000) {
    fixture.see(OWN, PASSED, at, 1 + at / 1_000);
    assert.equal(fixture.until(at + 1_000), null);
  }
}

test("a decision contains its ballots, and a node is not proposed twice", () => {
  const it = fixture();
  settle(it, 10_000);
  fail(it, 10_000);

  const decision = it.until(11_000);
  assert.deepEqual(
    decision?.map(({ from, to, epoch, isConclusive }) => ({ from, to, epoch, isConclusive })),
    [{ from: "healthy", to: "down", epoch: 1, isConclusive: false }],
  );
  const [ballot] = decision?.[0]?.ballots ?? [];
  assert.equal(ballot?.voter, "c1");
  assert.equal(ballot?.rule, "coordinator probe: failed 3 times in a row");
  assert.deepEqual(
    ballot?.evidence.map((each) => each.threshold),
    [3],
  );

  it.see(OWN, TIMED_OUT, 11_000, 4);
  assert.equal(it.until(15_000), null);

  it.decider.onRejected(decision ?? []);
  assert.equal(it.until(16_000)?.length, 1);
});

test("a decision distinguishes a slow node from one that returns errors or is unreachable", () => {
  const unconnected = { ...TIMED_OUT, detail: "timed out while connecting" };
  const symptomAfter = (local, remote, known) => {
    const it = fixture({ agent: local && "a1" });
    settle(it, 10_000);
    if (known) it.set({ state: "down", heldState: "down", symptom: known });
    for (const consecutive of [1, 2, 3]) {
      if (local) it.see("a1", local, 10_000, consecutive);
      it.see(OWN, remote, 10_000 + remote.latencyMs + consecutive, consecutive);
    }
    const [transition] = it.until(13_000) ?? assert.fail(it.explain(13_000).hold);
    assert.equal(transition.to, "down");
    return transition.symptom;
  };

  assert.equal(symptomAfter(TIMED_OUT, TIMED_OUT), undefined);
  assert.equal(symptomAfter(TIMED_OUT, unconnected), undefined);
  assert.equal(symptomAfter(unconnected, unconnected), undefined, "a full accept queue");
  assert.equal(symptomAfter(null, unconnected), "unreachable");
  assert.equal(symptomAfter(null, TIMED_OUT, "unreachable"), undefined);
  assert.equal(symptomAfter({ ...TIMED_OUT, reason: "badStatus" }, TIMED_OUT), "erring");
});

test("a server that restarts and then fails only its check is not taken for dead", () => {
  const notFound = { ...TIMED_OUT, reason: "badStatus" };
  const it = fixture({ agent: "a1", record: { state: "down", heldState: "down", isConclusive: true } });
  it.decider.onReports("a1", [aReport(NODE, REFUSED, 9_000, { hasProcessExited: true })], 9_000);
  it.see("a1", notFound, 10_000, 4);
  it.see(OWN, notFound, 10_500, 4);

  const [{ to, isConclusive, symptom }] = it.until(13_000) ?? [{}];

  assert.deepEqual([to, isConclusive, symptom], ["down", false, "erring"]);
});

test("a new leader marks no node down on timeouts until it has warmed up", () => {
  const it = fixture();
  fail(it, 1_000);
  it.see(OWN, TIMED_OUT, 5_900, 4);

  assert.equal(it.until(5_900), null);
  assert.match(it.explain(1_000).hold, /warming up and collects check results for another 5 s/);
  assert.equal(it.until(6_300)?.[0]?.to, "down");
});

test("ten seconds without evidence make a node unknown, not down", () => {
  const it = fixture();
  settle(it, 10_000);

  assert.equal(it.until(24_000), null);
  assert.match(it.explain(24_000).hold, /recent check results on only 0 of 1 coordinator:/);
  const decision = it.until(27_000);
  assert.equal(decision?.[0]?.to, "unknown");
  assert.equal(decision[0].isConclusive, false);
});

test("the committed state holds after a restart until there is fresh evidence", () => {
  const it = fixture({ record: { state: "down", heldState: "down" }, startMs: LATER_MS });

  assert.equal(it.until(LATER_MS + 5_000), null);
  it.see(OWN, PASSED, LATER_MS + 5_000, 2);
  assert.equal(it.until(LATER_MS + 5_100)?.[0]?.to, "healthy");
});

test("a failure reported by the agent triggers one immediate coordinator probe", () => {
  const it = fixture({ agent: "a1" });
  it.see("a1", TIMED_OUT, 100);

  const first = it.decider.tick({ nowMs: 100, leaderNowMs: 100 });
  it.see("a1", TIMED_OUT, 350, 2);
  const second = it.decider.tick({ nowMs: 350, leaderNowMs: 350 });

  assert.deepEqual(
    first.probes.map((probe) => probe.node.node),
    [NODE],
  );
  assert.deepEqual(second.probes, []);
});

test("a probe in progress gets a changed check immediately, and only once", () => {
  const it = fixture({ agent: "a1" });
  const probedAt = (nowMs: number) => {
    it.see("a1", TIMED_OUT, nowMs);
    return it.decider.tick({ nowMs, leaderNowMs: nowMs }).probes.map(({ node }) => node.checks[0]?.timeoutMs);
  };
  assert.equal(probedAt(100).length, 1);

  const checks = aCluster().checks.map((check) => ({ ...check, timeoutMs: 7_000 }));
  const { config } = aState([{ ...aCluster(), checks }], []);
  Object.assign(it.state, { config: { ...config, revision: config.revision + 1 } });

  assert.deepEqual([probedAt(200), probedAt(300)], [[7_000], []]);
});

test("a failure that becomes conclusive later is committed again as conclusive", () => {
  const it = fixture({ agent: "a1", record: { state: "down", heldState: "down" } });
  it.see("a1", REFUSED, 1_000, 2);
  it.see(OWN, REFUSED, 1_010, 2);

  const decision = it.until(1_500);
  assert.deepEqual(
    decision?.map(({ from, to, isConclusive }) => ({ from, to, isConclusive })),
    [{ from: "down", to: "down", isConclusive: true }],
  );
});

test("reports on a removed node do not count after it is added again", () => {
  const it = fixture();
  settle(it, 10_000);
  fail(it, 10_000);
  it.set({ epoch: 2 });

  assert.equal(it.until(12_000), null);
  assert.equal(it.explain(12_000).verdict.state, "unknown");
});

test("a healthy node that stops reporting its role keeps that role, and causes no decision", () => {
  const { see, until } = fixture({
    cluster: { type: "redis" },
    record: { role: "primary" },
    startMs: LATER_MS,
  });

  see(OWN, PASSED, LATER_MS);
  see(OWN, PASSED, LATER_MS + 1_000, 2);

  assert.equal(until(LATER_MS + 1_500), null);
});

test("a follower proposes nothing", () => {
  const it = fixture();
  settle(it, 10_000);
  it.decider.onLeadership(false, 10_000);
  fail(it, 10_000);

  assert.equal(it.until(15_000), null);
});

test("with three coordinators two must agree, and a vote for another epoch does not count", () => {
  const it = fixture({ members: ["c1", "c2", "c3"] });
  const voted = (verdict: NodeState, epoch: number): MemberVote => ({
    epoch,
    verdict,
    isInformed: true,
    policyRevision: 1,
    isConclusive: false,
    cause: "http: timedOut",
    ballot: { voter: "c2", verdict, rule: "its own probe", evidence: [] },
  });
  for (let at = 0; at < 10_000; at += 1_000) {
    it.see(OWN, PASSED, at, 1 + at / 1_000);
    it.decider.vote(NODE, voted("healthy", 1), at);
    assert.equal(it.until(at + 1_000), null);
  }
  fail(it, 10_000);
  assert.equal(it.until(11_000), null);
  assert.match(it.explain(11_000).tally.summary, /no quorum: 1 down, 0 degraded and 1 healthy of 3 votes/);

  it.decider.vote(NODE, voted("down", 7), 11_000);
  assert.equal(it.until(11_500), null);
  it.decider.vote(NODE, voted("down", 1), 11_500);
  assert.deepEqual(
    it
      .until(12_000)?.[0]
      ?.ballots.map((ballot) => ballot.voter)
      .sort(),
    ["c1", "c2"],
  );
});

test("the vote of a disconnected coordinator expires after five seconds", () => {
  const it = fixture({ members: ["c1", "c2"] });
  settle(it, 10_000);
  const ballot = { voter: "c2", verdict: "down", rule: "its own probe", evidence: [] } as const;
  const vote = {
    epoch: 1,
    verdict: "down",
    isInformed: true,
    policyRevision: 1,
    isConclusive: false,
    cause: "",
    ballot,
  } as const;
  it.decider.vote(NODE, vote, 10_000);

  assert.equal(it.explain(14_000).votes.length, 2);
  assert.equal(it.explain(15_000).votes.length, 1);
});

test("the explanation names the evidence that the decider is waiting for", () => {
  const it = fixture({ agent: "a1" });
  for (const consecutive of [1, 2, 3]) it.see("a1", TIMED_OUT, 1_000 + consecutive * 250, consecutive);
  it.see(OWN, TIMED_OUT, 1_800);

  const explanation = it.explain(1_900);
  assert.equal(explanation.record.state, "healthy");
  assert.equal(explanation.verdict.state, "unknown");
  assert.match(
    explanation.hold,
    /agent a1: failed 3 times in a row; waiting for the coordinator probe \(1 of 3 failures\)/,
  );
});

longTest("a thousand simultaneous failures are all committed, in decisions of 250", () => {
  const nodes = Array.from({ length: 1_000 }, (_, at) => aNode(at));
  const state = aState(
    [aCluster()],
    nodes.map((node) => aRecord(node)),
  );
  const context = {
    coordinatorId: "c1",
    state,
    members: () => ["c1"],
    localAgentOf: () => null,
    zoneOf: () => "",
    mayProbe: () => true,
  };
  const decider = new Decider(context, 0);
  decider.onLeadership(true, 0);
  const reports = nodes.map((node) => aReport(node, REFUSED, LATER_MS, { consecutive: 3, refusals: 3 }));
  decider.onReports(OWN, reports, LATER_MS);

  const sizes: number[] = [];
  const gone = new Set<string>();
  let mostVoted = 0;
  for (let nowMs = LATER_MS; nowMs < LATER_MS + 2_000; nowMs += 5) {
    const step = decider.tick({ nowMs, leaderNowMs: nowMs });
    mostVoted = Math.max(mostVoted, step.voted.length);
    if (step.decision === null) continue;
    sizes.push(step.decision.length);
    for (const { node, symptom } of step.decision) {
      gone.add(nodeKey(node));
      state.nodes.set(nodeKey(node), aRecord(node, { state: "down", heldState: "down", symptom }));
    }
    decider.onCommitted({ type: "cut", transitions: step.decision });
  }

  assert.deepEqual(sizes, [250, 250, 250, 250]);
  assert.equal(gone.size, 1_000);
  assert.equal(mostVoted, 250);
});

test("without checks, a server is down from its exit until its agent reports it running", () => {
  const record = { source: "agent", declaredBy: "a1" } as const;
  const it = fixture({ agent: "a1", record, cluster: { checks: [], passWithoutChecks: true } });
  const report = (hasProcessExited: boolean, atMs: number): void => {
    const fields = { check: PROCESS_CHECK.id, hasProcessExited };
    it.decider.onReports("a1", [aReport(NODE, hasProcessExited ? REFUSED : PASSED, atMs, fields)], atMs);
  };

  report(true, 0);
  const decision = it.until(1_000) ?? [];
  assert.deepEqual(
    decision.map(({ to, cause }) => [to, cause]),
    [["down", "its process has exited"]],
  );
  it.set({ ...record, state: "down", isConclusive: true });
  it.decider.onCommitted({ type: "cut", transitions: decision });

  it.decider.observerDisconnected("a1", 1_000);
  assert.equal(it.until(60_000), null);
  it.decider.observerConnected("a1", "boot2", 60_000);
  assert.equal(it.until(62_000), null);

  report(false, 62_000);
  assert.equal(it.until(63_000)?.[0]?.to, "healthy");
});

/** The first decision within a minute in which the leader stalls for 1.5 s and then runs for `runMs`, repeatedly. */
function decideWhileStalling(runMs: number, observation: Observation | null) {
  const { decider, see } = fixture();
  see(OWN, PASSED, LATER_MS, 3);
  let count = 3;
  for (let startMs = 0; startMs < 60_000; startMs += runMs + 1_500) {
    for (let afterMs = startMs; afterMs <= startMs + runMs; afterMs += 100) {
      const nowMs = LATER_MS + afterMs;
      if (observation !== null && startMs > 0) see(OWN, observation, nowMs, count++);
      const { decision } = decider.tick({ nowMs, leaderNowMs: nowMs });
      if (decision !== null) return { to: decision[0]?.to, afterMs };
    }
  }
  return null;
}

test("repeated stalls of the leader delay marking a node down, but only by a few grace periods", () => {
  for (const runMs of [0, 500, 1_500]) {
    const decision = decideWhileStalling(runMs, TIMED_OUT);

    assert.equal(decision?.to, "down");
    assert.ok(decision.afterMs > 6_000 && decision.afterMs < 15_000, `after ${decision.afterMs} ms`);
  }
});

test("a node without reports becomes unknown although the leader stalls repeatedly", () => {
  for (const runMs of [0, 1_500, 8_000]) assert.equal(decideWhileStalling(runMs, null)?.to, "unknown");
});
