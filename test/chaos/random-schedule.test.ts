import assert from "node:assert/strict";
import { test } from "node:test";

import { effectsOf } from "./effects.js";
import { randomSchedule } from "./random-schedule.js";
import { PLAIN_SETUP } from "./scene.js";
import type { Fault } from "./schedule.js";

const SCHEDULES = Array.from({ length: 500 }, (_, at) => randomSchedule(at + 1));
const FAULTS = SCHEDULES.flatMap(({ faults }) => faults);

function distinct(values: readonly unknown[]): readonly string[] {
  return [...new Set(values.map(String))].sort();
}

test("a seed always gives the same schedule, and each seed another one", () => {
  assert.deepEqual(randomSchedule(7), SCHEDULES[6]);
  assert.equal(distinct(SCHEDULES.map(({ setup, faults }) => JSON.stringify([setup, faults]))).length, 500);
});

test("every layout meets every persistence and every diskless mode", () => {
  const setups = SCHEDULES.map(({ setup }) => setup);

  assert.equal(
    distinct(setups.map((each) => [each.layout, each.persistence, each.disklessLoad])).length,
    3 * 4 * 4,
  );
  assert.deepEqual(
    distinct(setups.filter((each) => each.disklessLoad === "flush-before-load").map((each) => each.server)),
    ["valkey"],
  );
});

test("every kind of fault follows every kind of event", () => {
  assert.equal(distinct(FAULTS.map(({ kind, after }) => [kind, after])).length, 9 * 3);
});

test("each single link of the witness layout is cut in both directions and in each one, also flapping", () => {
  const lab = { setup: { ...PLAIN_SETUP, layout: "witness" }, manager: "clusterduck" } as const;

  const cuts = FAULTS.filter(({ kind }) => kind === "cut").map((fault) =>
    distinct(
      effectsOf(fault, lab, { primary: "h1", leader: "h1" }).map(
        (each) => `${each.host}>${"to" in each ? each.to : ""}`,
      ),
    ).join(" "),
  );

  for (const [one, other] of [
    ["h1", "h2"],
    ["h1", "h3"],
    ["h2", "h3"],
  ])
    for (const links of [`${one}>${other}`, `${other}>${one}`, `${one}>${other} ${other}>${one}`])
      assert.ok(cuts.includes(links), links);
  assert.ok(FAULTS.some((fault) => fault.kind === "cut" && fault.flap !== null));
});

test("a fault of an agent or a coordinator hits the Sentinel as both, and spares Redis", () => {
  const fault: Fault = {
    kind: "stall",
    programs: ["agent"],
    target: "first replica",
    after: "previous",
    delayMs: 0,
    durationMs: 1,
  };
  const hit = (manager: "clusterduck" | "sentinel") =>
    effectsOf(fault, { setup: PLAIN_SETUP, manager }, { primary: "h3", leader: "h2" }).map((each) =>
      Object.values(each).join(" "),
    );

  assert.deepEqual(hit("clusterduck"), ["stalled h1 agent"]);
  assert.deepEqual(hit("sentinel"), ["stalled h1 coordinator", "stalled h1 agent"]);
});
