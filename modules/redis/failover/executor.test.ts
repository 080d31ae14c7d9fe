import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { silentLogger } from "../../../common/logging/logger.js";
import { NOW_MS, aServer, aView, anAgent } from "../../../test/support/failover-views.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { Executor } from "./executor.js";
import type { ExecutorOptions } from "./executor.js";

const ignore = () => undefined;
const VIEW = aView([
  aServer("a:1", { role: "primary" }),
  aServer("b:1", { role: "fenced" }),
  aServer("c:1", { role: "fenced" }),
]);

function anExecutor(monotonicMs: () => number, observer: object, journal: object = {}): Executor {
  return new Executor({
    clock: { monotonicMs },
    observer: { noteAttempt: ignore, noteAttached: ignore, ...observer },
    journal: { step: ignore, end: ignore, flush: ignore, ...journal },
    leases: { transfer: ignore, announcePromotion: ignore, endTransfer: ignore },
    replica: { state: { term: 1, failovers: new Map(), featureLevel: { level: FEATURE_LEVEL } } },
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

test("only a primary that exited before its failover counts as never attached to its successor", async () => {
  const leftBehind = async (primary: object, from: string | null) => {
    const attempts = {};
    const successor = aServer("b:1", { role: "primary" });
    const inProgress = { id: "2", cluster: "cache", from, to: "b:1", by: "alice", beganAtMs: 0, end: null };
    const view = aView([aServer("a:1", null, primary), successor], { inProgress, mode: "manual" });
    const driver = { status: async () => successor.status, persistConfig: ignore };
    const noteAttempt = (addr: string, change: object) => addr === "a:1" && Object.assign(attempts, change);
    const executor = anExecutor(() => NOW_MS, { driverOf: () => driver, noteAttempt });

    // The first cycle only announces the promotion.
    for (let cycle = 0; cycle < 2; cycle++)
      await executor.execute({ kind: "promote", clearance: null, lostBytes: null }, view, null);

    return attempts.isLeftBehind;
  };
  const exited = { agent: anAgent({ runId: "run", liveness: { activity: "gone" } }), lastRunId: "run" };

  assert.equal(await leftBehind(exited, null), true);
  assert.equal(await leftBehind({}, null), false, "an aborted switchover may have attached it");
  assert.equal(await leftBehind(exited, "a:1"), false, "the switchover has attached it");
});

test("an aborted failover leaves its target in doubt, unless this leader knows that no promotion was sent", async () => {
  const isUntouched = async (to: string, kinds: readonly string[]) => {
    const inProgress = { id: "2", cluster: "cache", from: null, to, by: "alice", beganAtMs: 0, end: null };
    const ends = [];
    const driver = { promote: () => Promise.reject(new Error("the reply was lost")) };
    const journal = { begin: async () => inProgress, end: (_record, end) => ends.push(end) };
    const executor = anExecutor(() => NOW_MS, { driverOf: () => driver }, journal);
    const details = {
      choice: { addr: to, by: "alice" },
      attach: [],
      clearance: { target: to, followers: [] },
    };

    for (const kind of [...kinds, "abort"])
      await executor.execute({ kind, ...details }, { ...VIEW, inProgress }, null).catch(ignore);

    assert.equal(ends.length, 1);
    return ends[0].isUntouched === true && ends[0].term === 1;
  };

  assert.equal(await isUntouched("b:1", ["begin"]), true);
  assert.equal(await isUntouched("b:1", ["begin", "promote"]), false, "the promotion had no reply");
  assert.equal(await isUntouched("b:1", []), false, "an earlier leader began the failover");
  assert.equal(await isUntouched("a:1", ["begin"]), false, "the target was a primary already");
});
