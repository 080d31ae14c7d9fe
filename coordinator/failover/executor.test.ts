import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../common/logging/logger.js";
import { NOW_MS, aServer, aView } from "../../test/support/failover-views.js";
import { Executor } from "./executor.js";
import type { ExecutorOptions } from "./executor.js";

/** The addresses passed to REPLICAOF when setting `masterauth` takes `durationMs`. */
async function attachAfter(durationMs: number): Promise<readonly string[]> {
  let nowMs = NOW_MS;
  const sources: string[] = [];
  const ignore = () => undefined;
  const driver = {
    setMasterAuth: async () => (nowMs += durationMs),
    replicateFrom: async (addr: string) => sources.push(addr),
    persistConfig: ignore,
  };
  const executor = new Executor({
    clock: { monotonicMs: () => nowMs },
    observer: { driverOf: () => driver, noteAttempt: ignore, noteAttached: ignore },
    journal: { step: ignore },
    losses: { report: ignore },
    logger: silentLogger,
    checkNow: ignore,
  } as unknown as ExecutorOptions);
  const view = aView([aServer("a:1", { role: "primary" }), aServer("b:1", { role: "fenced" })]);

  await executor.execute({ kind: "attach", addrs: ["b:1"], isConfirmed: false }, view, null);

  return sources;
}

test("a leader that stalls while it sets masterauth does not attach the replica based on stale observations", async () => {
  assert.deepEqual(await attachAfter(100), ["a:1"]);
  assert.deepEqual(await attachAfter(60_000), []);
});
