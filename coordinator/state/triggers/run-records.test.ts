import assert from "node:assert/strict";
import { test } from "node:test";

import { fc } from "../../../test/support/properties.js";
import type { RunRecord } from "../model.js";
import { newestRuns, openRuns, RunRecords } from "./run-records.js";

const OUTCOMES = ["pending", "started", "succeeded", "failed"] as const;

test("the indexes match a full scan of the runs", () => {
  const change = fc.record({
    id: fc.nat(12),
    outcome: fc.constantFrom(...OUTCOMES),
    isRemoval: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(change, { maxLength: 60 }), (changes) => {
      const runs = new RunRecords();
      const plain = new Map<string, RunRecord>();
      for (const { id, outcome, isRemoval } of changes) {
        // A run ID always has the same trigger and host.
        const host = id < 6 ? {} : { host: { kind: "agent", id: `a${id % 4}` } };
        const run = {
          id: `${id}`,
          cluster: `c${id % 2}`,
          trigger: `t${id % 3}`,
          outcome,
          ...host,
        } as RunRecord;
        if (isRemoval) assert.equal(runs.delete(run.id), plain.delete(run.id));
        else for (const each of [runs, plain]) each.set(run.id, run);
      }

      const all = [...plain.values()];
      const newest = new Map(all.map((run) => [`${run.cluster}/${run.trigger}/${run.host?.id}`, run]));
      assert.deepEqual([...runs.values()], all);
      assert.deepEqual(
        [...openRuns(runs)].toSorted(byId),
        all.filter(({ outcome }) => outcome === "pending" || outcome === "started").toSorted(byId),
      );
      assert.deepEqual([...newestRuns(runs)].toSorted(byId), [...newest.values()].toSorted(byId));
      for (const name of ["c0", "c1"]) {
        assert.deepEqual(
          runs.ofCluster(name),
          all.filter(({ cluster }) => cluster === name),
        );
      }
    }),
  );
});

test("the oldest finished runs are dropped by count and by size", () => {
  const runs = new RunRecords();
  const add = (id: number, outcome: string, error = ""): void =>
    void runs.set(`${id}`, { id: `${id}`, cluster: "c", trigger: "t", outcome, error } as RunRecord);
  const left = (): string => [...runs.keys()].join();
  add(1, "started");
  for (const id of [2, 3, 4, 5]) add(id, "started");
  for (const id of [3, 2, 5, 4]) add(id, "succeeded");

  runs.dropOldest("c", 3, Infinity);
  const byNumber = left();
  add(6, "failed", "x".repeat(1_000));
  runs.dropOldest("c", 3, 1_150);
  const bySize = left();
  runs.dropOldest("c", 3, 1);

  assert.deepEqual([byNumber, bySize, left()], ["1,3,4,5", "1,5,6", "1,6"]);
});

function byId(one: RunRecord, other: RunRecord): number {
  return Number(one.id) - Number(other.id);
}
