import assert from "node:assert/strict";
import { test } from "node:test";

import { haproxyConfig } from "../../test/support/haproxy-views.js";
import type { RolloutRecord } from "../state/model.js";
import { RolloutWatch, WATCH_MS } from "./rollout-watch.js";
import type { Standing } from "./rollout-watch.js";

const CANARY_MS = 5_000;

test("the first proxy that is well goes first, and the others once it has been well long enough", () => {
  const choosing = watch({ phase: "canary" });
  const unwell = standing("edge-1", { problem: "nobody listens on port 80 any more" });
  assert.equal(choosing.next([unwell, standing("edge-2", { state: "pending" })], "", 0), null);
  assert.deepEqual(choosing.next([unwell, standing("edge-2")], "", 1), { kind: "canary", proxy: "edge-2" });

  const waiting = watch({ phase: "canary", canary: "edge-2" });
  assert.equal(waiting.next([unwell, standing("edge-2", { state: "pending" })], "", 0), null);
  assert.equal(waiting.next([unwell, standing("edge-2")], "", 1_000), null);
  assert.equal(waiting.next([unwell, standing("edge-2")], "", 999 + CANARY_MS), null);
  assert.deepEqual(waiting.next([unwell, standing("edge-2")], "", 1_000 + CANARY_MS), { kind: "everywhere" });
});

test("what the first proxy refuses, or does not bear, reaches no other", () => {
  const cases: readonly (readonly [Partial<Standing>, string])[] = [
    [{ state: "failed", error: "unknown keyword" }, "edge-1: unknown keyword"],
    [{ problem: "45 of 50 requests failed" }, "edge-1: 45 of 50 requests failed"],
  ];
  for (const [changes, reason] of cases) {
    const step = watch({ phase: "canary", canary: "edge-1" }).next([standing("edge-1", changes)], "", 0);
    assert.deepEqual(step, { kind: "returned", proxy: null, reason });
  }
});

test("a first proxy that falls silent is given some seconds", () => {
  const canary = watch({ phase: "canary", canary: "edge-1" });
  const gone = standing("edge-1", { state: "unreachable" });
  assert.equal(canary.next([gone], "", 0), null);
  assert.equal(canary.next([standing("edge-1", { state: "pending" })], "", 9_000), null);
  assert.equal(canary.next([gone], "", 12_000), null);
  assert.equal(canary.next([gone], "", 21_999), null);
  assert.equal(canary.next([gone], "", 22_000)?.kind, "returned");
});

test("a proxy that collapses goes back alone; what was wrong before is not the change's doing", () => {
  const everywhere = watch({ phase: "everywhere" }, ["edge-1"]);
  const ailing = standing("edge-1", { problem: "its own command finds it unwell" });
  assert.equal(everywhere.next([ailing, standing("edge-2")], "", 0), null);
  const collapsed = standing("edge-2", { problem: "nobody listens on port 80 any more" });
  assert.deepEqual(everywhere.next([ailing, collapsed], "", 1_000), {
    kind: "returned",
    proxy: "edge-2",
    reason: "nobody listens on port 80 any more",
  });
});

test("settings have proven well when every proxy that is there has had them for a while", () => {
  const everywhere = watch({ phase: "everywhere" });
  const away = standing("edge-2", { state: "unreachable" });
  assert.equal(everywhere.next([standing("edge-1", { state: "pending" }), away], "", 0), null);
  assert.equal(everywhere.next([standing("edge-1"), away], "", 1_000), null);
  assert.equal(everywhere.next([standing("edge-1", { state: "drifted" }), away], "", 2_000), null);
  assert.equal(everywhere.next([standing("edge-1"), away], "", 3_000), null);
  assert.equal(everywhere.next([standing("edge-1"), away], "", 2_999 + WATCH_MS), null);
  assert.deepEqual(everywhere.next([standing("edge-1"), away], "", 3_000 + WATCH_MS), { kind: "settled" });
});

test("settings that cannot be rendered are taken back, so that the proxies follow the nodes again", () => {
  const reason = 'cluster "web" has no nodes';
  assert.deepEqual(watch({ phase: "everywhere" }).next([], reason, 0), {
    kind: "returned",
    proxy: null,
    reason,
  });
});

function watch(changes: Partial<RolloutRecord>, unwellBefore: readonly string[] = []): RolloutWatch {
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
  return new RolloutWatch(rollout, CANARY_MS, new Set(unwellBefore));
}

function standing(proxy: string, changes: Partial<Standing> = {}): Standing {
  return { proxy, state: "converged", error: "", problem: "", ...changes };
}
