/** Plays every combination of up to two faults on the real gate and fencer, and looks for two servers that accept writes. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { clear } from "../../../modules/redis/safety/gate.js";
import type { WriterFacts } from "../../../modules/redis/safety/gate.js";
import { longTest } from "../../support/effort.js";
import { FAULT_KINDS, SafetyModel } from "./model.js";
import type { Fault, Run } from "./model.js";

/** The guarantees allow an agent this long after it runs again, and after its server has started unfenced. */
const REACTION_MS = 1_000;

const FAULTS: readonly Fault[] = FAULT_KINDS.flatMap((kind) =>
  [100, 1_000, 2_000].flatMap((fromMs) =>
    [400, 2_200, Infinity].map((durationMs) => ({ kind, fromMs, untilMs: fromMs + durationMs })),
  ),
);

function* runs(faultsMax: 1 | 2): Generator<Run> {
  const combinations = FAULTS.flatMap((fault, at) => [
    [fault],
    ...(faultsMax === 2 ? FAULTS.slice(at + 1).map((other) => [fault, other]) : []),
  ]);
  for (const faults of [[], ...combinations])
    for (const failoverMs of [300, 1_400])
      for (const watched of [["b", "c"], ["c"]] as const)
        for (const countsQueries of [true, false]) yield { faults, failoverMs, watched, countsQueries };
}

function brokenAssumption({ faults }: Run, atMs: number): "agent-runs" | "starts-fenced" | null {
  const isRecent = (kind: string, start: keyof Fault): boolean =>
    faults.some(
      (fault) => fault.kind.endsWith(kind) && fault[start] <= atMs && atMs < fault.untilMs + REACTION_MS,
    );
  if (isRecent("agent a", "fromMs")) return "agent-runs";
  const started = faults.find(({ kind, untilMs }) => kind === "crash a unfenced" && untilMs <= atMs);
  // A server that stalls at its start is found when it continues.
  return started !== undefined && (isRecent("a unfenced", "untilMs") || isRecent("stall a", "fromMs"))
    ? "starts-fenced"
    : null;
}

function search(faultsMax: 1 | 2, gate = clear) {
  const result = {
    runs: 0,
    promotions: 0,
    assumptions: new Set<string>(),
    counterexample: null as string | null,
  };
  for (const run of runs(faultsMax)) {
    const { isPromoted, twoWritersAtMs } = new SafetyModel(run, gate).play();
    result.runs++;
    result.promotions += Number(isPromoted);
    for (const atMs of twoWritersAtMs) {
      const assumption = brokenAssumption(run, atMs);
      if (assumption === null) return { ...result, counterexample: `at ${atMs} ms: ${JSON.stringify(run)}` };
      result.assumptions.add(assumption);
    }
  }
  return result;
}

test("no single fault gives two writers, and the gate opens after most", () => {
  const { runs: count, promotions, counterexample } = search(1);

  assert.equal(counterexample, null);
  assert.ok(promotions > 0.8 * count, `${promotions} promotions in ${count} runs`);
});

longTest("two faults give two writers only if an agent does not run, or a server starts unfenced", (t) => {
  const { runs: count, promotions, assumptions, counterexample } = search(2);

  assert.equal(counterexample, null);
  assert.deepEqual([...assumptions].toSorted(), ["agent-runs", "starts-fenced"]);
  t.diagnostic(`${count} runs, ${promotions} with a promotion`);
});

const withWriter = (facts: WriterFacts, change: object): WriterFacts => ({
  ...facts,
  writers: facts.writers.map((writer) => ({ ...writer, ...change })),
});

const CARELESS_GATES: Readonly<Record<string, typeof clear>> = {
  "ignores the lease": (facts, target) => clear(withWriter(facts, { leaseUntilMs: -Infinity }), target),
  "ignores failsafe queries": (facts, target) =>
    clear({ ...facts, replicas: facts.replicas.map((each) => ({ ...each, queriedMs: -Infinity })) }, target),
  "takes every replica for watched": (facts, target) =>
    clear(withWriter(facts, { watched: ["b", "c"] }), target),
  "leaves no time for the fence": (facts, target) => clear({ ...facts, nowMs: facts.nowMs + 600 }, target),
};

for (const [flaw, gate] of Object.entries(CARELESS_GATES))
  longTest(`the search finds two writers behind a gate that ${flaw}`, () => {
    assert.notEqual(search(2, gate).counterexample, null);
  });
