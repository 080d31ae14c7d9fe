import assert from "node:assert/strict";
import { test } from "node:test";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import { fakeCheckConfig, fakeNode } from "../../test/support/fake-service.js";
import { localVerdictOf } from "./local-verdict.js";
import type { LocalVerdictInput } from "./local-verdict.js";

const NODE = fakeNode("10.0.0.1:80", {
  checks: [fakeCheckConfig({ id: "tcp" }), fakeCheckConfig({ id: "http" })],
});
const PASSED: Observation = { outcome: "passed", latencyMs: 1 };
const REFUSED: Observation = { outcome: "failed", reason: "refused", detail: "", latencyMs: 1 };
const TIMED_OUT: Observation = { outcome: "failed", reason: "timedOut", detail: "", latencyMs: 1 };
const NOT_OVERLOADED = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: 0 };

function report(check: string, observation: Observation, more: Partial<ObservationReport> = {}) {
  const { node } = NODE;
  const counters = { consecutive: 3, refusals: 0, hasProcessExited: false, isDoubt: false, takenAtMs: 9_000 };
  return { node, check, observation, ...counters, ...more };
}

function verdictOf(reports: readonly ObservationReport[], more: Partial<LocalVerdictInput> = {}): string {
  const verdict = localVerdictOf({
    node: NODE,
    reports,
    hasLeader: false,
    selfDoubt: NOT_OVERLOADED,
    nowMs: 10_000,
    ...more,
  });
  return verdict.kind === "down" ? `down: ${verdict.reason}` : verdict.kind;
}

test("without a leader, one failing check marks a node down, and all checks must pass to mark it up", () => {
  const passed = report("tcp", PASSED);

  assert.equal(verdictOf([passed, report("http", REFUSED)]), "down: http: refused");
  assert.equal(verdictOf([passed, report("http", REFUSED, { consecutive: 2 })]), "hold");
  assert.equal(verdictOf([passed, report("http", PASSED, { consecutive: 1 })]), "hold");
  assert.equal(verdictOf([passed, report("http", PASSED, { consecutive: 2 })]), "up");
  assert.equal(verdictOf([passed]), "hold");
});

test("with a leader, only an exited process marks a node down", () => {
  const withLeader = { hasLeader: true };

  assert.equal(verdictOf([report("tcp", REFUSED), report("http", REFUSED)], withLeader), "up");
  assert.equal(
    verdictOf([report("tcp", REFUSED, { hasProcessExited: true })], withLeader),
    "down: process exited",
  );
  // A node that was reassigned to another agent must not stay down because of this agent's last verdict.
  assert.equal(verdictOf([], { ...withLeader, node: null }), "up");
});

test("stale reports, unassigned nodes and timeouts of an overloaded observer leave the state unchanged", () => {
  const refused = [report("tcp", REFUSED), report("http", REFUSED)];
  const timedOut = [report("tcp", TIMED_OUT), report("http", TIMED_OUT)];
  const overloaded = { selfDoubt: { ...NOT_OVERLOADED, level: 4 } };

  assert.equal(verdictOf(refused, { nowMs: 16_000 }), "hold");
  assert.equal(verdictOf(refused, { node: null }), "hold");
  assert.equal(verdictOf(refused, { node: { ...NODE, checks: [] } }), "hold");
  assert.equal(verdictOf(timedOut, overloaded), "hold");
  assert.equal(verdictOf(timedOut), "down: tcp: timedOut");
  assert.equal(verdictOf(refused, overloaded), "down: tcp: refused");
});

test("without a leader, a stopped container is down although another program passes its checks", () => {
  const reports = [report("tcp", PASSED), report("http", PASSED)];

  assert.equal(verdictOf(reports, { isStopped: true }), "down: container stopped");
  assert.equal(verdictOf([], { isStopped: true, node: null }), "hold");
});
