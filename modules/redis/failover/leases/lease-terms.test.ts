import assert from "node:assert/strict";
import { test } from "node:test";
import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import {
  NOW_MS,
  aServer,
  aStatus,
  aView,
  anAgent,
  someEvidence,
  withTerms,
} from "../../../../test/support/failover-views.js";
import { firstTerms, nextTerms } from "./lease-terms.js";

/** The terms after `before`, for a primary whose agent has stored the terms `termsId`. */
function next(before, termsId, replica = aServer("c:1", {}), changes = {}) {
  const primary = aServer("a:1", { role: "primary" }, { agent: anAgent({ runId: "run", termsId }) });
  return nextTerms(aView([primary, aServer("b:1", {}), replica], { ...withTerms(before), ...changes }), 1);
}

test("a replica becomes promotable only after the agent has stored terms that watch it", () => {
  const watched = next({ watched: { "b:1": "run" }, promotable: ["b:1"] }, "terms");
  assert.deepEqual([Object.keys(watched.watched), watched.promotable], [["b:1", "c:1"], ["b:1"]]);

  assert.deepEqual(next(watched, "terms"), watched);
  assert.deepEqual(next(watched, watched.id).promotable, ["b:1", "c:1"]);
});

test("a replica is watched from the start of its sync until it has exited or is no longer eligible", () => {
  const refused = { kind: "refused", message: "" };
  for (const [status, changes, exclusion, isKept] of [
    [null, {}, null, true],
    [null, { failure: refused, isClosedByServer: true }, null, false],
    [null, { failure: refused }, null, true],
    [null, {}, "lagging", false],
    [{}, { unlinkedSinceMs: NOW_MS - 5_000 }, "syncing", true],
    [{}, { unlinkedSinceMs: NOW_MS - 15_000 }, "disconnected", false],
    [{ role: "fenced" }, {}, "restarted", false],
    [{}, { isOutOfService: true }, null, false],
    [{ priority: 0 }, {}, null, false],
  ]) {
    const evidence = someEvidence({ replicas: { "c:1": { runId: "run", behindSinceMs: 1, exclusion } } });
    const { watched, promotable } = next({}, "terms", aServer("c:1", status, changes), { evidence });

    assert.deepEqual(["c:1" in watched, promotable.includes("c:1")], [isKept, isKept]);
  }
});

test("a leader waits for the longer lease until the agent has stored the shorter one", () => {
  const policy = { ...CONFIG_DEFAULTS.failover, downAfterMs: 100 };

  const lowered = next({}, "terms", undefined, { policy });

  assert.deepEqual([lowered.leaseMs, lowered.leaseMaxMs], [1_200, 5_000]);
  assert.equal(next(lowered, "terms", undefined, { policy }).leaseMaxMs, 5_000);
  assert.equal(next(lowered, lowered.id, undefined, { policy }).leaseMaxMs, 1_200);
});

test("no replica is promotable while the agent may obey terms that the coordinators do not know", () => {
  const view = aView([aServer("a:1", null), aServer("b:1", {}), aServer("c:1", {})]);

  assert.deepEqual(next({}, "later terms", undefined, { mayBeRestored: true }).promotable, []);
  assert.deepEqual(firstTerms(view, "b:1", aStatus({ role: "primary" }), "id").promotable, []);
  assert.deepEqual(firstTerms(view, "b:1", aStatus(), "id").promotable, ["c:1"]);
});

test("a replica that is out of service is watched only if no other one is available", () => {
  const primary = aServer("a:1", { role: "primary" });
  const drained = aServer("b:1", { isLinkUp: true }, { isOutOfService: true });
  const watchedBeside = (other) => Object.keys(nextTerms(aView([primary, drained, other]), 1).watched);

  assert.deepEqual(watchedBeside(aServer("c:1", { isLinkUp: true })), ["c:1"]);
  assert.deepEqual(watchedBeside(aServer("c:1", null)), ["b:1"]);
});
