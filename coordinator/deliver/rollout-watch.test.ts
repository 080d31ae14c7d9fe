import assert from "node:assert/strict";
import { test } from "node:test";

import { haproxyConfig } from "../../test/support/haproxy-views.js";
import type { RolloutRecord } from "../state/proxies/model.js";
import { RolloutWatch, ROLLOUT_WATCH_MS } from "./rollout-watch.js";
import type { ProxyRolloutState } from "./rollout-watch.js";

const CANARY_MS = 5_000;

test("the first healthy proxy becomes the canary, and the others follow after the canary period", () => {
  const choosing = watch({ phase: "canary" });
  const unhealthy = stateOf("edge-1", { problem: "nobody listens on port 80 any more" });
  assert.equal(choosing.next([unhealthy, stateOf("edge-2", { state: "pending" })], "", 0), null);
  assert.deepEqual(choosing.next([unhealthy, stateOf("edge-2")], "", 1), { kind: "canary", proxy: "edge-2" });

  const waiting = watch({ phase: "canary", canary: "edge-2" });
  assert.equal(waiting.next([unhealthy, stateOf("edge-2", { state: "pending" })], "", 0), null);
  assert.equal(waiting.next([unhealthy, stateOf("edge-2")], "", 1_000), null);
  assert.equal(waiting.next([unhealthy, stateOf("edge-2")], "", 999 + CANARY_MS), null);
  assert.deepEqual(waiting.next([unhealthy, stateOf("edge-2")], "", 1_000 + CANARY_MS), {
    kind: "everywhere",
  });
});

test("settings that the canary rejects or that make it unhealthy are rolled back", () => {
  const cases: readonly (readonly [Partial<ProxyRolloutState>, string])[] = [
    [{ state: "failed", error: "unknown keyword" }, "edge-1: unknown keyword"],
    [{ problem: "45 of 50 requests failed" }, "edge-1: 45 of 50 requests failed"],
  ];
  for (const [changes, reason] of cases) {
    const step = watch({ phase: "canary", canary: "edge-1" }).next([stateOf("edge-1", changes)], "", 0);
    assert.deepEqual(step, { kind: "returned", proxy: null, reason });
  }
});

test("an unreachable canary gets a grace period before the rollback", () => {
  const canary = watch({ phase: "canary", canary: "edge-1" });
  const gone = stateOf("edge-1", { state: "unreachable" });
  assert.equal(canary.next([gone], "", 0), null);
  assert.equal(canary.next([stateOf("edge-1", { state: "pending" })], "", 9_000), null);
  assert.equal(canary.next([gone], "", 12_000), null);
  assert.equal(canary.next([gone], "", 21_999), null);
  assert.equal(canary.next([gone], "", 22_000)?.kind, "returned");
});

test("only a proxy that becomes unhealthy is rolled back, and earlier problems are ignored", () => {
  const everywhere = watch({ phase: "everywhere" }, ["edge-1"]);
  const unhealthy = stateOf("edge-1", { problem: "its health command failed" });
  assert.equal(everywhere.next([unhealthy, stateOf("edge-2")], "", 0), null);
  const broken = stateOf("edge-2", { problem: "nobody listens on port 80 any more" });
  assert.deepEqual(everywhere.next([unhealthy, broken], "", 1_000), {
    kind: "returned",
    proxy: "edge-2",
    reason: "nobody listens on port 80 any more",
  });
});

test("a rollout completes when every reachable proxy has been in sync for the watch period", () => {
  const everywhere = watch({ phase: "everywhere" });
  const away = stateOf("edge-2", { state: "unreachable" });
  assert.equal(everywhere.next([stateOf("edge-1", { state: "pending" }), away], "", 0), null);
  assert.equal(everywhere.next([stateOf("edge-1"), away], "", 1_000), null);
  assert.equal(everywhere.next([stateOf("edge-1", { state: "drifted" }), away], "", 2_000), null);
  assert.equal(everywhere.next([stateOf("edge-1"), away], "", 3_000), null);
  assert.equal(everywhere.next([stateOf("edge-1"), away], "", 2_999 + ROLLOUT_WATCH_MS), null);
  assert.deepEqual(everywhere.next([stateOf("edge-1"), away], "", 3_000 + ROLLOUT_WATCH_MS), {
    kind: "settled",
  });
});

test("settings that cannot be rendered are rolled back, so that node changes reach the proxies again", () => {
  const reason = 'cluster "web" has no nodes';
  assert.deepEqual(watch({ phase: "everywhere" }).next([], reason, 0), {
    kind: "returned",
    proxy: null,
    reason,
  });
});

function watch(changes: Partial<RolloutRecord>, unhealthyBefore: readonly string[] = []): RolloutWatch {
  const rollout: RolloutRecord = {
    balancer: "front",
    revision: 3,
    before: haproxyConfig(),
    phase: "everywhere",
    canary: "",
    reason: "",
    returned: {},
    atMs: 0,
    ...changes,
  };
  return new RolloutWatch(rollout, CANARY_MS, new Set(unhealthyBefore));
}

function stateOf(proxy: string, changes: Partial<ProxyRolloutState> = {}): ProxyRolloutState {
  return { proxy, state: "converged", error: "", problem: "", ...changes };
}
