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
const SURE = { level: 0, cause: "", loopDelayP99Ms: 0, cpuPressure: 0 };

function report(check: string, observation: Observation, more: Partial<ObservationReport> = {}) {
  const { node } = NODE;
  const counters = { consecutive: 3, refusals: 0, hasProcessExited: false, isDoubt: false, takenAtMs: 9_000 };
  return { node, check, observation, ...counters, ...more };
}

function wordOf(reports: readonly ObservationReport[], more: Partial<LocalVerdictInput> = {}): string {
  const word = localVerdictOf({
    node: NODE,
    reports,
    hasLeader: false,
    selfDoubt: SURE,
    nowMs: 10_000,
    ...more,
  });
  return word.kind === "down" ? `down: ${word.reason}` : word.kind;
}

test("without a tier one failing check takes a node out, and all must pass to bring it back", () => {
  const passed = report("tcp", PASSED);

  assert.equal(wordOf([passed, report("http", REFUSED)]), "down: http: refused");
  assert.equal(wordOf([passed, report("http", REFUSED, { consecutive: 2 })]), "hold");
  assert.equal(wordOf([passed, report("http", PASSED, { consecutive: 1 })]), "hold");
  assert.equal(wordOf([passed, report("http", PASSED, { consecutive: 2 })]), "up");
  assert.equal(wordOf([passed]), "hold");
});

test("while a tier decides only an exited process speaks against it", () => {
  const tier = { hasLeader: true };

  assert.equal(wordOf([report("tcp", REFUSED), report("http", REFUSED)], tier), "up");
  assert.equal(wordOf([report("tcp", REFUSED, { hasProcessExited: true })], tier), "down: process exited");
  // A node that has moved on to another agent must not stay down by this one's last word.
  assert.equal(wordOf([], { ...tier, node: null }), "up");
});

test("what is old, not asked for, or heard by a deaf observer changes nothing", () => {
  const refused = [report("tcp", REFUSED), report("http", REFUSED)];
  const silent = [report("tcp", TIMED_OUT), report("http", TIMED_OUT)];
  const deaf = { selfDoubt: { ...SURE, level: 4 } };

  assert.equal(wordOf(refused, { nowMs: 16_000 }), "hold");
  assert.equal(wordOf(refused, { node: null }), "hold");
  assert.equal(wordOf(refused, { node: { ...NODE, checks: [] } }), "hold");
  assert.equal(wordOf(silent, deaf), "hold");
  assert.equal(wordOf(silent), "down: tcp: timedOut");
  assert.equal(wordOf(refused, deaf), "down: tcp: refused");
});
