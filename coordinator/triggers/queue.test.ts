import assert from "node:assert/strict";
import { test } from "node:test";

import type { RunRecord } from "../state/model.js";
import { nextRuns } from "./queue.js";
import type { NextRuns, RunOwnership } from "./queue.js";

const NOW_MS = 1_000_000;

function run(id: string, trigger: string, more: Partial<RunRecord> = {}): [string, RunRecord] {
  return [
    id,
    {
      id,
      cluster: "web",
      trigger,
      event: {
        type: "active",
        cluster: "web",
        index: 1,
        atMs: NOW_MS,
        activeAddrs: [],
        allAddrs: [],
        node: null,
      },
      eventIndex: 1,
      createdAtMs: NOW_MS,
      outcome: "pending",
      notBeforeMs: NOW_MS,
      startedAtMs: null,
      finishedAtMs: null,
      attempts: 0,
      exitCode: null,
      signal: null,
      outputTail: "",
      error: "",
      ...more,
    },
  ];
}

function next(
  runs: ReadonlyMap<string, RunRecord>,
  executing: ReadonlySet<string>,
  { isLeader = true, place = "here" }: { isLeader?: boolean; place?: RunOwnership } = {},
): NextRuns {
  return nextRuns({ runs, executing, nowMs: NOW_MS, isLeader, ownId: "c1", ownershipOf: () => place });
}

const ids = (runs: readonly RunRecord[]): readonly string[] => runs.map((each) => each.id);

test("nextRuns() gives one run per trigger, oldest first", () => {
  const runs = new Map([run("1.0", "a"), run("2.0", "a"), run("2.1", "b")]);

  const result = next(runs, new Set());

  assert.deepEqual(ids(result.ready), ["1.0", "2.1"]);
});

test("nextRuns() holds back a trigger's later runs while an earlier one is executing", () => {
  const runs = new Map([run("1.0", "a", { outcome: "started" }), run("2.0", "a")]);

  const result = next(runs, new Set(["1.0"]));

  assert.deepEqual(ids(result.ready), []);
  assert.deepEqual(ids(result.inherited), []);
});

test("nextRuns() finds the runs that were interrupted by a coordinator crash", () => {
  const runs = new Map([run("1.0", "a", { outcome: "started" }), run("2.0", "a")]);

  const result = next(runs, new Set());

  assert.deepEqual(ids(result.inherited), ["1.0"]);
  assert.deepEqual(ids(result.ready), []);
});

test("nextRuns() waits for throttled runs and returns when the first is due", () => {
  const runs = new Map([
    run("1.0", "a", { notBeforeMs: NOW_MS + 500 }),
    run("1.1", "b", { notBeforeMs: NOW_MS + 200 }),
  ]);

  const result = next(runs, new Set());

  assert.deepEqual(ids(result.ready), []);
  assert.equal(result.nextAtMs, NOW_MS + 200);
});

test("nextRuns() skips finished runs", () => {
  const runs = new Map([
    run("1.0", "a", { outcome: "succeeded" }),
    run("2.0", "a", { outcome: "failed" }),
    run("3.0", "a"),
  ]);

  assert.deepEqual(ids(next(runs, new Set()).ready), ["3.0"]);
});

test("nextRuns() leaves a run to the coordinator that started it, and schedules another check", () => {
  const runs = new Map([run("1.0", "a", { outcome: "started" }), run("2.0", "a")]);

  const result = next(runs, new Set(), { place: "elsewhere" });

  assert.deepEqual([result.ready, result.inherited, result.lost], [[], [], []]);
  assert.ok((result.nextAtMs ?? 0) > NOW_MS);
});

test("nextRuns() gives up a run whose coordinator is gone for too long", () => {
  const runs = new Map([run("1.0", "a", { outcome: "started" })]);

  assert.deepEqual(ids(next(runs, new Set(), { place: "lost" }).lost), ["1.0"]);
});

test("nextRuns() lets a follower finish the runs that it started, and nothing else", () => {
  const runs = new Map([run("1.0", "a", { outcome: "started" }), run("2.0", "b")]);

  assert.deepEqual(ids(next(runs, new Set(), { isLeader: false }).inherited), ["1.0"]);
  for (const place of ["here", "elsewhere", "lost"] as const) {
    const { ready, lost, nextAtMs } = next(runs, new Set(), { isLeader: false, place });

    assert.deepEqual([ready, lost, nextAtMs], [[], [], null]);
  }
});

test("nextRuns() starts the runs assigned to this coordinator, even on a follower, and ignores other hosts' runs", () => {
  const own = { kind: "coordinator", id: "c1" } as const;
  const runs = new Map([
    run("1.0", "a", { host: { kind: "coordinator", id: "c2" } }),
    run("1.1", "a", { host: own }),
    run("1.2", "a", { host: { kind: "agent", id: "c1" } }),
    run("1.3", "b", { host: own, outcome: "started" }),
  ]);

  for (const isLeader of [true, false]) {
    const { ready, inherited, lost } = next(runs, new Set(), { isLeader, place: "lost" });

    assert.deepEqual([ids(ready), ids(inherited), ids(lost)], [["1.1"], ["1.3"], []]);
  }
});
