import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeEvaluation } from "./decider.js";
import { describeHold } from "./explain.js";
import { ABSTAIN_LEVEL } from "../../common/model/assignment.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import {
  BAD_STATUS,
  INCONCLUSIVE,
  IMPAIRED,
  PASSED,
  REFUSED,
  TIMED_OUT,
  aCheck,
  aNode,
  aReport,
} from "../../test/support/decision-fixtures.js";
import { toEvidence } from "../evidence/evidence.js";
import type { Evidence, ObserverRole } from "../evidence/evidence.js";
import { DEFAULT_VERDICT_RULES } from "../cluster-types/verdict-rules.js";
import { ReportStore } from "../evidence/report-store.js";
import { evaluateNode, evaluateUnchecked } from "./verdict.js";
import type { Verdict } from "./verdict.js";

const NOW_MS = 100_000;
const NODE = aNode(1);

type Observed = {
  readonly role: ObserverRole;
  readonly name?: string;
  readonly sees: Observation;
  readonly times?: number;
  /** Age of the last report. Reports are 1 s apart. */
  readonly ageMs?: number;
  readonly report?: Partial<ObservationReport>;
  readonly check?: CheckConfig;
  readonly overloadLevel?: number;
  readonly isDisconnected?: boolean;
};

function evidence(observers: readonly Observed[]): readonly Evidence[] {
  return observers.map((observed) => {
    const store = new ReportStore();
    const check = observed.check ?? aCheck();
    const observer = observed.name ?? observed.role;
    store.onConnected(observer, "boot", 0);
    const times = observed.times ?? 3;
    for (let run = 1; run <= times; run++) {
      const takenAtMs = NOW_MS - (observed.ageMs ?? 100) - (times - run) * 1_000;
      const more = run === times ? observed.report : {};
      store.receive(
        observer,
        aReport(NODE, observed.sees, takenAtMs, { check: check.id, consecutive: run, ...more }),
      );
    }
    if (observed.overloadLevel !== undefined) store.setOverload(observer, observed.overloadLevel);
    if (observed.isDisconnected === true) store.onDisconnected(observer, NOW_MS);
    const history = store.of("web/10.0.0.1:80").get(observer)?.get(check.id);
    assert.ok(history);
    return toEvidence({ observer, role: observed.role, history }, check, store.observer(observer), NOW_MS);
  });
}

type Context = { checks?: readonly CheckConfig[]; isLocalExpected?: boolean; memberCount?: number };

function verdictFor(observers: readonly Observed[], context: Context = {}): Verdict {
  const hasLocal = observers.some(
    (observed) => observed.role === "local" && observed.isDisconnected !== true,
  );
  return evaluateNode(evidence(observers), {
    cluster: { checks: context.checks ?? [aCheck()] },
    isLocalExpected: () => context.isLocalExpected ?? hasLocal,
    memberCount: context.memberCount ?? 1,
    mayProbe: true,
    rules: DEFAULT_VERDICT_RULES,
  });
}

const REFUSED_TWICE = { report: { refusals: 2 }, sees: REFUSED, times: 2 };

test("a process exit is conclusive on the local agent's report alone", () => {
  const verdict = verdictFor([
    { role: "local", sees: REFUSED, times: 1, report: { hasProcessExited: true } },
    { role: "own", sees: PASSED, ageMs: 2_000 },
  ]);

  assert.equal(verdict.state, "down");
  assert.equal(verdict.isConclusive, true);
  assert.match(verdict.rule, /process exited and its port is closed, reported by local/);
});

test("a later response refutes an exit, because a supervisor has restarted the service", () => {
  const verdict = verdictFor([
    { role: "local", sees: REFUSED, times: 1, ageMs: 500, report: { hasProcessExited: true } },
    { role: "own", sees: PASSED, times: 2, ageMs: 50 },
  ]);

  assert.equal(verdict.isConclusive, false);
  assert.equal(verdict.state, "unknown");
});

test("two refusals each at the agent and the coordinator are conclusive", () => {
  const verdict = verdictFor([
    { role: "local", ...REFUSED_TWICE },
    { role: "own", ...REFUSED_TWICE },
  ]);

  assert.equal(verdict.isConclusive, true);
});

test("refusals at one observer are never conclusive, because a firewall may cause them", () => {
  assert.equal(verdictFor([{ role: "own", ...REFUSED_TWICE }]).isConclusive, false);
  assert.equal(verdictFor([{ role: "local", ...REFUSED_TWICE }]).state, "unknown");
});

test("three remote observers' refusals are conclusive, two are not", () => {
  const peers = ["a", "b", "c"].map((name): Observed => ({ role: "peer", name, ...REFUSED_TWICE }));

  assert.equal(verdictFor(peers).isConclusive, true);
  assert.equal(verdictFor(peers.slice(1)).isConclusive, false);
});

test("refusals on one port are not conclusive while another check of the node passes", () => {
  const side = aCheck({ id: "side" });
  const verdict = verdictFor(
    [
      { role: "local", ...REFUSED_TWICE, check: side, ageMs: 300 },
      { role: "own", ...REFUSED_TWICE, check: side, ageMs: 300 },
      { role: "local", sees: PASSED, ageMs: 100 },
    ],
    { checks: [aCheck(), side] },
  );

  assert.equal(verdict.isConclusive, false);
});

test("timeouts at both the agent and the coordinator mark a node down, but not conclusively", () => {
  const verdict = verdictFor([
    { role: "local", sees: TIMED_OUT },
    { role: "own", sees: TIMED_OUT },
  ]);

  assert.equal(verdict.state, "down");
  assert.equal(verdict.isConclusive, false);
  assert.equal(verdict.cause, "http: timedOut (no reply within 1000 ms)");
});

test("a single coordinator confirms the agent's failures with its own probe", () => {
  const verdict = verdictFor([
    { role: "local", sees: TIMED_OUT },
    { role: "own", sees: TIMED_OUT, times: 1 },
  ]);

  assert.equal(verdict.state, "unknown");
  assert.match(verdict.rule, /waiting for the coordinator probe \(1 of 3 failures\)/);
  assert.equal(verdict.isProbeWanted, true);
});

test("a coordinator probe that failed before the agent's failures began does not confirm them", () => {
  const verdict = verdictFor([
    { role: "local", sees: TIMED_OUT, ageMs: 100 },
    { role: "own", sees: TIMED_OUT, ageMs: 3_000 },
  ]);

  assert.equal(verdict.state, "unknown");
});

test("without an agent the coordinator's own probe decides alone", () => {
  assert.equal(verdictFor([{ role: "own", sees: TIMED_OUT }]).state, "down");
  assert.equal(verdictFor([{ role: "own", sees: TIMED_OUT, times: 2 }]).state, "unknown");
  assert.equal(verdictFor([{ role: "own", sees: PASSED, times: 2 }]).state, "healthy");
});

test("a single coordinator waits for an expected first report from the local agent", () => {
  const own: Observed = { role: "own", sees: TIMED_OUT };

  assert.equal(verdictFor([own], { isLocalExpected: true }).state, "unknown");
  assert.equal(verdictFor([own], { isLocalExpected: true, memberCount: 3 }).state, "down");
});

test("a check that only the agent can run is decided by the agent", () => {
  const verdict = verdictFor([
    { role: "local", sees: TIMED_OUT },
    { role: "own", sees: INCONCLUSIVE, times: 1 },
  ]);

  assert.equal(verdict.state, "down");
  assert.match(verdict.rule, /no other observer can run this check/);
});

test("if the agent disconnects, the coordinator probe decides", () => {
  const gone: Observed = { role: "local", sees: PASSED, isDisconnected: true };

  assert.equal(verdictFor([gone]).state, "unknown");
  assert.equal(verdictFor([gone]).isProbeWanted, true);
  assert.equal(verdictFor([gone, { role: "own", sees: PASSED }]).state, "healthy");
  assert.equal(verdictFor([gone, { role: "own", sees: TIMED_OUT }]).state, "down");
});

test("an overdue report from the agent holds the state until the coordinator has probed", () => {
  const overdue: Observed = { role: "local", sees: PASSED, ageMs: 3_500 };

  assert.equal(verdictFor([overdue]).state, "unknown");
  assert.equal(verdictFor([overdue], { isLocalExpected: false }).isInformed, true);
  assert.equal(
    verdictFor([overdue, { role: "own", sees: TIMED_OUT }], { isLocalExpected: false }).state,
    "down",
  );
});

test("a node is degraded as unreachable if the agent's check passes and the coordinator probe fails", () => {
  const verdict = verdictFor([
    { role: "local", sees: PASSED, times: 5 },
    { role: "own", sees: TIMED_OUT, times: 3 },
  ]);

  assert.equal(verdict.state, "degraded");
  assert.match(verdict.rule, /^unreachable/);
});

test("a node is degraded if the agent's check fails and the coordinator probe passes", () => {
  const verdict = verdictFor([
    { role: "local", sees: TIMED_OUT, times: 4 },
    { role: "own", sees: PASSED, times: 4 },
  ]);

  assert.equal(verdict.state, "degraded");
});

test("reports from different times do not conflict, so a service that just recovered is not degraded", () => {
  const verdict = verdictFor([
    { role: "local", sees: REFUSED, times: 4, ageMs: 1_200 },
    { role: "own", sees: PASSED, times: 2, ageMs: 20 },
  ]);

  assert.equal(verdict.state, "unknown");
});

test("a response counts at any overload level of the observer", () => {
  const states = [PASSED, BAD_STATUS, IMPAIRED].map(
    (sees) =>
      verdictFor([
        { role: "local", sees, overloadLevel: ABSTAIN_LEVEL },
        { role: "own", sees, overloadLevel: ABSTAIN_LEVEL },
      ]).state,
  );

  assert.deepEqual(states, ["healthy", "down", "degraded"]);
});

test("timeouts are ignored from an abstaining observer, and from an overloaded one if another gets a response", () => {
  const seenBy = (role: Observed["role"], overloadLevel: number, sees = TIMED_OUT): Observed => ({
    role,
    sees,
    overloadLevel,
  });

  const isolated = verdictFor([seenBy("local", ABSTAIN_LEVEL), seenBy("own", ABSTAIN_LEVEL)]);
  assert.equal(isolated.state, "unknown");
  assert.equal(isolated.isInformed, false);
  assert.equal(verdictFor([seenBy("local", 3), seenBy("own", 0, PASSED)]).state, "healthy");
  assert.equal(verdictFor([seenBy("local", 0, PASSED), seenBy("own", 1)]).state, "healthy");
  assert.equal(verdictFor([seenBy("local", 0), seenBy("own", 0, PASSED)]).state, "degraded");
});

test("enough timeouts at two overloaded observers mark a node down", () => {
  const busy = { sees: TIMED_OUT, overloadLevel: 3 } as const;

  assert.equal(verdictFor([{ role: "local", ...busy }]).state, "unknown");
  assert.equal(
    verdictFor([
      { role: "local", ...busy },
      { role: "own", ...busy },
    ]).state,
    "down",
  );
});

test("inconclusive reports do not count as evidence", () => {
  const verdict = verdictFor([
    { role: "local", sees: INCONCLUSIVE },
    { role: "own", sees: INCONCLUSIVE },
  ]);

  assert.equal(verdict.state, "unknown");
  assert.equal(verdict.isInformed, false);
});

test("a failed coordinator probe needs half of the peers; without it, a majority of at least two peers decides", () => {
  const failingPeer = (name: string): Observed => ({ role: "peer", name, sees: TIMED_OUT });
  const passingPeer = (name: string): Observed => ({ role: "peer", name, sees: PASSED });
  const own: Observed = { role: "own", sees: TIMED_OUT };

  assert.equal(verdictFor([own, failingPeer("a"), passingPeer("b")]).state, "down");
  assert.equal(verdictFor([own, failingPeer("a"), passingPeer("b"), passingPeer("c")]).state, "unknown");
  assert.equal(verdictFor([failingPeer("a"), failingPeer("b"), passingPeer("c")]).state, "down");
  assert.equal(verdictFor([failingPeer("a")]).state, "unknown");
});

test("the worst check decides, and is named", () => {
  const second = aCheck({ id: "ready" });
  const verdict = verdictFor(
    [
      { role: "local", sees: PASSED },
      { role: "local", sees: TIMED_OUT, check: second },
      { role: "own", sees: TIMED_OUT, check: second },
    ],
    { checks: [aCheck(), second] },
  );

  assert.equal(verdict.state, "down");
  assert.match(verdict.rule, /^check ready: /);
});

test("a check without any report keeps the node from being healthy", () => {
  const verdict = verdictFor([{ role: "local", sees: PASSED }], {
    checks: [aCheck(), aCheck({ id: "ready" })],
  });

  assert.equal(verdict.state, "unknown");
});

test("a node is degraded after `fall` degraded results", () => {
  assert.equal(verdictFor([{ role: "local", sees: IMPAIRED }]).state, "degraded");
  assert.equal(verdictFor([{ role: "local", sees: IMPAIRED, times: 2 }]).state, "unknown");
});

test("a cluster without checks counts its nodes as healthy only with pass_without_checks", () => {
  assert.equal(evaluateUnchecked([], { isPassing: true, isReturnAwaited: false }).state, "healthy");
  assert.equal(evaluateUnchecked([], { isPassing: false, isReturnAwaited: false }).state, "unknown");
});

test('the rule says "not checked yet" only if there is no report, and otherwise describes the last one', () => {
  const rule = (observed: Partial<Observed>): string =>
    verdictFor([{ role: "local", sees: PASSED, ...observed }], { isLocalExpected: false }).rule;

  assert.equal(verdictFor([]).rule, "not checked yet");
  assert.equal(rule({ times: 1 }), "agent local: passed once (threshold 2)");
  assert.equal(
    rule({ isDisconnected: true }),
    "agent local is disconnected; last result: passed 3 times in a row",
  );
  assert.equal(
    rule({ ageMs: 60_000 }),
    "agent local has stopped reporting this check; last result: passed 3 times in a row",
  );
  assert.equal(rule({ sees: INCONCLUSIVE }), "agent local has an inconclusive result: http: auth (NOAUTH)");
  assert.equal(
    rule({ sees: TIMED_OUT, overloadLevel: ABSTAIN_LEVEL }),
    "agent local gets no response, but may be isolated itself",
  );
});

const BUSY: Observation = { outcome: "degraded", reason: "busy", detail: "script", latencyMs: 1_000 };

test("a server that its agent finds busy is degraded as busy, although remote probes time out", () => {
  const remote = [
    { role: "own", sees: TIMED_OUT },
    { role: "peer", sees: TIMED_OUT },
  ] as const;

  const verdict = verdictFor([{ role: "local", sees: BUSY, times: 29 }, ...remote]);

  assert.equal(verdict.state, "degraded");
  assert.match(verdict.cause, /: busy \(script\)/);
  assert.equal(verdictFor([{ role: "local", sees: BUSY, times: 1 }, ...remote]).state, "unknown");
});

test("a server that stays busy beyond the busy timeout is down, with or without a local agent", () => {
  for (const role of ["local", "own"] as const) {
    const verdict = verdictFor([{ role, sees: BUSY, times: 32 }]);

    assert.equal(verdict.state, "down");
    assert.match(verdict.rule, /busy for more than 30 s/);
    assert.match(verdict.cause, /: busy /);
  }
  const afterOtherTrouble = {
    role: "local",
    sees: IMPAIRED,
    times: 60,
    report: { observation: BUSY },
  } as const;
  assert.equal(verdictFor([afterOtherTrouble]).state, "degraded");
});

test("a host that the server blocks is not blamed on the password of a tcp check, which has none", () => {
  const sees = { outcome: "inconclusive", reason: "auth", detail: "Host is blocked", latencyMs: 1 } as const;
  const check = aCheck({ type: "tcp" });

  const { rule } = verdictFor([{ role: "own", sees, check }], { checks: [check] });

  assert.match(rule, /Host is blocked/);
  assert.doesNotMatch(rule, /password/);
});

test("rejected credentials are named, and not reported as missing results", () => {
  const sees = { outcome: "inconclusive", reason: "auth", detail: "WRONGPASS", latencyMs: 1 } as const;
  const verdict = verdictFor([
    { role: "local", sees },
    { role: "own", sees },
  ]);
  const evaluation = { record: { state: "unknown" }, verdict, tally: { kind: "silent", summary: "TOO FEW" } };

  assert.match(
    describeHold(evaluation as NodeEvaluation),
    /^the server rejected the credentials of the check \(WRONGPASS\); correct `password`/,
  );
});
