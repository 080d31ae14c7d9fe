import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { silentLogger } from "../../common/logging/logger.js";
import { NOW_MS, aServer, aView } from "../../test/support/failover-views.js";
import { Executor } from "./executor.js";
import type { ExecutorOptions } from "./executor.js";

const ignore = () => undefined;
const VIEW = aView([
  aServer("a:1", { role: "primary" }),
  aServer("b:1", { role: "fenced" }),
  aServer("c:1", { role: "fenced" }),
]);

function anExecutor(monotonicMs: () => number, observer: object): Executor {
  return new Executor({
    clock: { monotonicMs },
    observer: { noteAttempt: ignore, noteAttached: ignore, ...observer },
    journal: { step: ignore },
    losses: { report: ignore },
    logger: silentLogger,
    checkNow: ignore,
  } as unknown as ExecutorOptions);
}

/** The addresses passed to REPLICAOF when setting `masterauth` takes `durationMs`. */
async function attachAfter(durationMs: number): Promise<readonly string[]> {
  let nowMs = NOW_MS;
  const sources: string[] = [];
  const driver = {
    setMasterAuth: async () => (nowMs += durationMs),
    replicateFrom: async (addr: string) => sources.push(addr),
    persistConfig: ignore,
  };
  const executor = anExecutor(() => nowMs, { driverOf: () => driver });

  await executor.execute({ kind: "attach", addrs: ["b:1"], isConfirmed: false }, VIEW, null);

  return sources;
}

test("a leader that stalls while it sets masterauth does not attach the replica based on stale observations", async () => {
  assert.deepEqual(await attachAfter(100), ["a:1"]);
  assert.deepEqual(await attachAfter(60_000), []);
});

test("a failed attach ends only with the others, and its server counts as possibly attached", async () => {
  const attached: string[] = [];
  const attempts = { "b:1": { isLeftBehind: true }, "c:1": {} };
  const driverOf = (addr: string) => ({
    setMasterAuth: ignore,
    persistConfig: ignore,
    replicateFrom: async () => {
      if (addr === "b:1") throw new Error("the reply was lost");
      await setImmediate();
      attached.push(addr);
    },
  });
  const noteAttempt = (addr: string, change: object) => Object.assign(attempts[addr], change);
  const executor = anExecutor(() => NOW_MS, { driverOf, noteAttempt });

  await assert.rejects(
    executor.execute({ kind: "attach", addrs: ["b:1", "c:1"], isConfirmed: false }, VIEW, null),
    /the reply was lost/,
  );

  assert.deepEqual(attached, ["c:1"]);
  assert.equal(attempts["b:1"].isLeftBehind, false);
});
