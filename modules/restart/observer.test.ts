import assert from "node:assert/strict";
import { test } from "node:test";

import type { Observation } from "../../common/model/observation.js";
import type { DrainStatus } from "../../common/model/restart.js";
import { DRAINED, ScriptedRestart, SUCCEEDED } from "../../test/support/scripted-restart.js";
import { EMPTY_OUTCOME } from "../../common/triggers/actions/action.js";
import { allowedVariablesOf } from "../../common/triggers/order.js";
import { RestartObserver } from "./observer.js";
import { restartOrder } from "./order.js";

const COUNTED: DrainStatus = { ...DRAINED, countedAtMs: 1_500 };

function observerOf(script: ScriptedRestart, world = { nowMs: 1_000, drain: COUNTED }) {
  const observer = new RestartObserver({
    replica: script,
    fleet: { sessions: () => [], localAgentOf: () => "a1" },
    drainOf: () => world.drain,
    clock: { monotonicMs: () => world.nowMs },
  });
  const entry = script.restart.nodes[0] ?? assert.fail();
  return { observer, entry, observe: () => observer.view(script.restart).observe(entry) };
}

test("only `rise` consecutive passes that began after the command count", () => {
  const script = new ScriptedRestart().start();
  script.advance({ drain: DRAINED, outcome: SUCCEEDED });
  const { observer, observe } = observerOf(script);
  const hasPassesAfter = (
    takenAtMs: number,
    observation: Observation = { outcome: "passed", latencyMs: 10 },
  ) => {
    const flags = { consecutive: 99, refusals: 0, hasProcessExited: false, isDoubt: false };
    const node = { cluster: "web", addr: "a:1" };
    observer.onReports(script.restart, "a1", [{ node, check: "tcp", observation, takenAtMs, ...flags }]);
    return observe().hasFreshPasses;
  };
  const failed = { outcome: "failed", reason: "refused", detail: "", latencyMs: 1 } as const;

  const results = [900, 1_005, 1_100, null, 1_300, 1_400].map((atMs) =>
    atMs === null ? hasPassesAfter(1_200, failed) : hasPassesAfter(atMs),
  );

  assert.deepEqual(results, [false, false, false, false, false, true]);
});

test("only the result of this run, from its own agent, ends the command", () => {
  const script = new ScriptedRestart().start();
  script.advance({ drain: DRAINED });
  const { observer, entry, observe } = observerOf(script);
  const { start } = restartOrder(script.restart, entry);
  const outcome = { ...EMPTY_OUTCOME, isSuccess: true };

  observer.onRunEnded(script.restart, "a2", { start, outcome });
  observer.onRunEnded(script.restart, "a1", { start: { ...start, index: start.index - 1 }, outcome });
  assert.equal(observe().outcome, null);
  observer.onRunEnded(script.restart, "a1", { start, outcome });
  assert.deepEqual(observe().outcome, SUCCEEDED);
});

test("an agent accepts the node's variables, and concurrent commands have separate slots", () => {
  const script = new ScriptedRestart('type: http, nodes: [{addr: a:1, comment: "x; y"}, b:1, c:1]');
  script.start({ parallel: 2 }).advance({ drain: DRAINED });

  const [first, second] = script.restart.nodes.map((entry) => restartOrder(script.restart, entry));

  const { RUN_ID: _id, ...variables } = allowedVariablesOf({ ...first?.env, LD_PRELOAD: "x" });
  assert.deepEqual(variables, {
    CLUSTER: "web",
    EVENT: "restart",
    NODE: "a:1",
    NODE_HOST: "a",
    NODE_PORT: "1",
    NODE_ATTR_COMMENT: "x; y",
  });
  assert.ok(first !== undefined && second !== undefined);
  assert.notEqual(first.start.trigger, second.start.trigger);
});

test("a drain is timed and counted from a late confirmation, and a later update does not extend it", () => {
  const script = new ScriptedRestart().start();
  script.advance();
  const world = { nowMs: 1_000, drain: COUNTED };
  const { observe } = observerOf(script, world);
  const drainAt = (nowMs: number, change: Partial<DrainStatus>) => {
    Object.assign(world, { nowMs, drain: { ...COUNTED, ...change } });
    const { isCounted, confirmedMs, unconfirmedMs } = observe().drain ?? assert.fail();
    return [isCounted, confirmedMs, unconfirmedMs];
  };

  drainAt(1_000, { isSettled: false });
  assert.deepEqual(drainAt(2_000, { isSettled: false, unconfirmed: ["lb"] }), [false, 0, 1_000]);
  assert.deepEqual(drainAt(9_000, {}), [false, 0, 0]);
  assert.deepEqual(drainAt(9_500, { unconfirmed: ["lb"] }), [false, 500, 500]);
  assert.deepEqual(drainAt(10_000, { countedAtMs: 9_900 }), [true, 1_000, 0]);
  // A client that polls sends new requests until it has seen the drain.
  assert.deepEqual(drainAt(20_000, { isCached: true }), [false, 0, 0]);
  assert.deepEqual(drainAt(21_000, {}), [false, 0, 0]);
});

test("reports do not scan the restart's nodes each time", () => {
  const script = new ScriptedRestart().start();
  const { observer } = observerOf(script);
  let scans = 0;
  const restart = {
    ...script.restart,
    get nodes() {
      scans++;
      return script.restart.nodes;
    },
  };
  const flags = { consecutive: 1, refusals: 0, hasProcessExited: false, isDoubt: false, takenAtMs: 0 };
  const observation = { outcome: "passed", latencyMs: 1 } as const;

  for (const addr of ["a:1", "b:1", "c:1"])
    observer.onReports(restart, "a1", [
      { node: { cluster: "web", addr }, check: "tcp", observation, ...flags },
    ]);

  assert.equal(scans, 1);
});
