import assert from "node:assert/strict";
import { test } from "node:test";

import { MAX_LOGGED_FENCES } from "../../../common/model/redis/fence.js";
import type { Activity, FencingState } from "../../../common/model/redis/lease.js";
import { FenceLog } from "./fence-log.js";
import type { StoredFence } from "../../../agent/state-store.js";

const NODE = { cluster: "cache", addr: "a:1" };

function startLog(stored: readonly StoredFence[] = [], startMs = 1_000_000) {
  const time = { nowMs: 0, startMs };
  const disk = { stored };
  const log: FenceLog = new FenceLog(stored, {
    clock: { monotonicMs: () => time.nowMs, wallMs: () => time.startMs + time.nowMs },
    save: () => void (disk.stored = log.stored),
    onChange: () => undefined,
  });
  return {
    log,
    time,
    disk,
    fence: (node = NODE) => log.onFenceChange(node, { kind: "fenced", reason: "expired" }),
    release: (role: "primary" | "replica" = "primary") => log.onFenceChange(NODE, { kind: "released", role }),
    see: (nowMs: number, state: FencingState, activity: Activity = "responsive") => {
      time.nowMs = nowMs;
      log.observe([{ node: NODE, state, liveness: { activity, silentMs: 0, isProcessVisible: true } }]);
    },
    unreported: () => log.unreported.map(({ reason, durationMs, outcome }) => [reason, durationMs, outcome]),
  };
}

test("a fence is sent until its end is confirmed, and a step of the wall clock does not change its duration", () => {
  const { log, time, fence, release, unreported } = startLog();
  fence();
  fence();
  const start = log.unreported;
  log.onRecorded(start);
  assert.deepEqual(unreported(), []);

  Object.assign(time, { nowMs: 3_000, startMs: 0 });
  release();
  log.onRecorded(start);

  assert.deepEqual(unreported(), [["expired", 3_000, "primary"]]);
  log.onRecorded(log.unreported);
  assert.deepEqual(unreported(), []);
});

test("the time without an agent counts only if the next agent finds the server still fenced", () => {
  const first = startLog();
  first.fence();
  first.see(6_000, "fenced");

  for (const [state, wallMs, durationMs] of [
    ["fenced", 1_060_000, 60_000],
    ["leading", 1_060_000, 6_000],
    ["fenced", 0, 6_000],
  ] as const) {
    const next = startLog(first.disk.stored, wallMs);
    next.see(0, state);
    next.release();
    assert.deepEqual(next.unreported(), [["expired", durationMs, "primary"]]);
  }
});

test("a primary that the leader fenced is logged, but not one that exited, nor a detached replica", () => {
  const { log, release, see, unreported } = startLog();
  release("replica");
  see(1, "fenced");
  release("primary");
  see(2, "fenced", "gone");
  assert.deepEqual(unreported(), []);

  see(3, "fenced");

  assert.deepEqual(unreported(), [["external", 0, "fenced"]]);
  log.observe([]);
  assert.deepEqual([unreported(), log.fencedNodes], [[["external", 0, "unknown"]], []]);
});

test("a full log keeps its open fences", () => {
  const { log, fence, release } = startLog();
  const other = { ...NODE, addr: "b:1" };
  fence(other);

  for (let count = 0; count < 2 * MAX_LOGGED_FENCES; count++) {
    fence();
    release();
  }

  assert.deepEqual([log.stored.length, log.fencedNodes], [MAX_LOGGED_FENCES, [other]]);
});

test("a fence that the agent has just discovered has no negative duration", () => {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs++, wallMs: () => 0 };
  const log = new FenceLog([], { clock, save: () => undefined, onChange: () => undefined });
  log.onFenceChange(NODE, { kind: "released", role: "primary" });

  log.observe([{ node: NODE, state: "fenced", liveness: { activity: "responsive" } }]);

  assert.ok(log.unreported[0].durationMs >= 0);
});
