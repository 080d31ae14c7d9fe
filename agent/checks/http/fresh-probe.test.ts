import assert from "node:assert/strict";
import { test } from "node:test";
import type { Observation, CheckReason } from "../../../common/model/observation.js";
import { countRun, finishFreshProbe, initialFreshProbe, evaluateFreshProbe } from "./fresh-probe.js";
import type { FreshProbeState } from "./fresh-probe.js";

const START: FreshProbeState = { runs: 0, isInFlight: false, failures: 0, lastFailure: null };
const PASSED: Observation = { outcome: "passed", latencyMs: 1 };
const failed = (reason: CheckReason): Observation => ({
  outcome: "failed",
  reason,
  detail: "why",
  latencyMs: 1,
});

/** The probe state after this many consecutive failures. */
function afterFailures(reason: CheckReason, failures: number): FreshProbeState {
  let probe = START;
  for (let count = 0; count < failures; count++) probe = finishFreshProbe(probe, failed(reason));
  return probe;
}

test("a probe is due every N runs, and only one is in flight", () => {
  let probe = START;
  const due: boolean[] = [];
  for (let run = 0; run < 7; run++) {
    const counted = countRun(probe, 3);
    due.push(counted.isDue);
    probe = run === 3 ? finishFreshProbe(counted.probe, PASSED) : counted.probe;
  }

  assert.deepEqual(due, [false, false, true, false, false, true, false]);
});

test("a failed probe is repeated on every run until it passes", () => {
  const failing = afterFailures("timedOut", 1);

  assert.equal(countRun(failing, 100).isDue, true);
  assert.equal(countRun(finishFreshProbe(failing, PASSED), 100).isDue, false);
});

test("timeouts warn before they degrade, and a refused connection fails immediately", () => {
  assert.equal(evaluateFreshProbe(START).kind, "nothing");
  assert.equal(evaluateFreshProbe(afterFailures("timedOut", 2)).kind, "warn");
  assert.equal(evaluateFreshProbe(afterFailures("timedOut", 3)).kind, "degraded");
  assert.equal(evaluateFreshProbe(afterFailures("refused", 1)).kind, "failed");
  assert.equal(evaluateFreshProbe(finishFreshProbe(afterFailures("refused", 5), PASSED)).kind, "nothing");
});

test("an inconclusive probe changes nothing", () => {
  const probe = afterFailures("timedOut", 2);

  assert.deepEqual(
    finishFreshProbe(probe, { outcome: "inconclusive", reason: "internal", detail: "", latencyMs: 0 }),
    probe,
  );
});

test("checks created together probe on different runs", () => {
  const phases = new Set(
    Array.from({ length: 50 }, (_, index) => initialFreshProbe(20, `web/10.0.0.${index}:80`).runs),
  );

  assert.ok(phases.size > 10, `${phases.size} phases`);
});
