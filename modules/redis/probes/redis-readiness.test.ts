import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { aStatus } from "../../../test/support/failover-views.js";
import { ReadinessProbe } from "./redis-readiness.js";

type Seen = Partial<ServerStatus> | "unknown" | "notRunning";
const IN_SYNC = { isLinkUp: true };

function aProbe() {
  let now = { seen: IN_SYNC as Seen, atMs: 0, objection: null as string | null };
  const readiness = new ReadinessProbe({
    nodes: () => [{ node: { cluster: "cache", addr: "b:1" }, epoch: 1, clusterType: "redis", checks: [] }],
    fencers: { isStopping: () => false, objectionTo: () => now.objection },
    clock: { ...systemClock, monotonicMs: () => now.atMs },
    observe: async (assigned) =>
      typeof now.seen === "string"
        ? { assigned, state: now.seen }
        : { assigned, state: aStatus(now.seen).role, status: aStatus(now.seen) },
  });
  return async (seen: Seen, atMs = 0, objection: string | null = null): Promise<boolean> => {
    now = { seen, atMs, objection };
    return (await readiness.check()).isReady;
  };
}

test("a stall, a fence, a lost link or the leader's objection ends readiness only if it lasts", async () => {
  for (const [seen, objection] of [["unknown"], [{ role: "fenced" }], [{}], [IN_SYNC, "lags"]] as const) {
    const probe = aProbe();

    assert.equal(await probe(seen, 0, objection), false);
    assert.equal(await probe(IN_SYNC), true);
    assert.equal(await probe(seen, 30_000, objection), true);
    assert.equal(await probe(seen, 39_000, objection), true);
    assert.equal(await probe(seen, 40_000, objection), false);
  }
});

test("an exit, a restart or loading a dataset ends readiness immediately", async () => {
  for (const seen of ["notRunning", { runId: "new" }, { isLoading: true }] as const) {
    const probe = aProbe();

    assert.equal(await probe({ role: "primary" }), true);
    assert.equal(await probe(seen), false);
  }
});
