import assert from "node:assert/strict";
import { test } from "node:test";

import { stagesOf } from "./effects.js";
import { FIRST_EVERYDAY_SEED, FIRST_RARE_SEED, withEverydayFaults } from "./everyday-schedule.js";
import { randomSchedule } from "./random-schedule.js";

test("small seeds keep their schedules", () => {
  assert.deepEqual(withEverydayFaults(randomSchedule(20_130)), randomSchedule(20_130));
});

test("large seeds have every kind of fault, faults that never heal, and min-replicas-to-write", () => {
  const schedules = Array.from({ length: 200 }, (_, at) =>
    withEverydayFaults(randomSchedule(FIRST_EVERYDAY_SEED + at)),
  );

  const faults = schedules.flatMap((schedule) => schedule.faults);
  assert.equal(new Set(faults.map(({ kind }) => kind)).size, 18);
  assert.ok(faults.some(({ target, durationMs }) => target === "primary" && durationMs === "forever"));
  assert.deepEqual(
    new Set(schedules.filter(({ setup }) => setup.needsReplica).map(({ setup }) => setup.layout)),
    new Set(["three", "zones"]),
  );
});

test("only the seeds from 3,000,000 on have the rare kinds of faults", () => {
  const countKinds = (firstSeed: number): number => {
    const schedules = Array.from({ length: 200 }, (_, at) =>
      withEverydayFaults(randomSchedule(firstSeed + at)),
    );
    return new Set(schedules.flatMap(({ faults }) => faults.map(({ kind }) => kind))).size;
  };

  assert.deepEqual([countKinds(FIRST_RARE_SEED - 200), countKinds(FIRST_RARE_SEED)], [18, 28]);
});

test("a host that shuts down loses its agent, then Redis, and then its power", () => {
  const start = { target: "primary", after: "previous", delayMs: 9 } as const;

  const stages = stagesOf({ ...start, kind: "shutdown", leadMs: 4_000, durationMs: "forever" });

  assert.deepEqual(
    stages.map(
      (stage) =>
        `${stage.delayMs} ${"programs" in stage ? stage.programs.join() : stage.kind} ${stage.durationMs}`,
    ),
    ["0 agent,coordinator 4700", "4000 redis 700", "4500 powerLoss forever"],
  );
});
