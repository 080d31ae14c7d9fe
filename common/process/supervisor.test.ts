import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../test/support/virtual-clock.js";
import { Supervisor } from "./supervisor.js";
import type { RestartPolicy } from "./supervisor.js";

const POLICY = { firstMs: 100, maxMs: 400 };

type Run = { readonly uptimeMs?: number; readonly wasReady?: boolean; readonly cleanupMs?: number };

/** Lets a process crash once per run. @returns The time from each crash to the next start. */
async function downtimesOf(policy: RestartPolicy, runs: Run[]): Promise<number[]> {
  const clock = new VirtualClock();
  const supervisor = new Supervisor(policy, clock);
  const downtimes: number[] = [];
  let crashedAtMs: number | undefined;
  const result = supervisor.keepRunning(new AbortController().signal, async () => {
    if (crashedAtMs !== undefined) downtimes.push(clock.monotonicMs() - crashedAtMs);
    const run = runs.shift();
    if (run === undefined) return "done";
    const { uptimeMs = 0, wasReady = true, cleanupMs = 0 } = run;
    await clock.sleep(uptimeMs);
    crashedAtMs = clock.monotonicMs();
    assert.equal(supervisor.recordCrash({ wasReady }).uptimeMs, uptimeMs);
    await clock.sleep(cleanupMs);
    return "restart";
  });
  await clock.advance(1_000_000);
  assert.equal(await result, "done");
  return downtimes;
}

test("the delay doubles up to the maximum, and by default no uptime resets it", async () => {
  assert.deepEqual(await downtimesOf(POLICY, [{}, {}, {}, { uptimeMs: 500_000 }]), [100, 200, 400, 400]);
});

test("the delay starts to double after the fast restarts", async () => {
  const downtimes = await downtimesOf({ ...POLICY, fastRestarts: 3 }, [{}, {}, {}, {}, {}]);

  assert.deepEqual(downtimes, [100, 100, 100, 200, 400]);
});

test("a stable run resets the delay, unless the process was never ready", async () => {
  const runs = [{}, { uptimeMs: 999 }, { uptimeMs: 1_000 }, { uptimeMs: 1_000, wasReady: false }];

  assert.deepEqual(await downtimesOf({ ...POLICY, stableAfterMs: 1_000 }, runs), [100, 200, 100, 200]);
});

test("the delay starts after the cleanup", async () => {
  assert.deepEqual(await downtimesOf(POLICY, [{ cleanupMs: 30 }]), [130]);
});

test("an abort ends the delay and prevents the restart", async () => {
  const clock = new VirtualClock();
  const supervisor = new Supervisor(POLICY, clock);
  const stopping = new AbortController();
  let starts = 0;
  const result = supervisor.keepRunning(stopping.signal, async () => {
    starts += 1;
    supervisor.recordCrash();
    return "restart";
  });
  await clock.advance(99);

  stopping.abort();

  assert.equal(await result, null);
  assert.equal(starts, 1);
  assert.equal(clock.pendingTimers, 0);
});

test("a process that starts on demand backs off for the delay, and can reset its crashes", async () => {
  const clock = new VirtualClock();
  const supervisor = new Supervisor(POLICY, clock);
  assert.equal(supervisor.isBackingOff, false);

  supervisor.recordCrash();
  assert.equal(supervisor.recordCrash().crashes, 2);
  await clock.advance(199);
  assert.equal(supervisor.isBackingOff, true);
  await clock.advance(1);
  assert.equal(supervisor.isBackingOff, false);

  supervisor.resetCrashes();
  assert.equal(supervisor.recordCrash().delayMs, 100);
});
