import assert from "node:assert/strict";
import { test } from "node:test";

import { effectsOf } from "./effects.js";
import { LAYOUTS } from "./schedule.js";
import type { Schedule } from "./schedule.js";
import { waitSchedule } from "./wait-schedule.js";

const SEEDS = Array.from({ length: 200 }, (_, at) => at + 1);

/** The most servers that the primary is lost with, by faults that begin within half a second of each other. */
function lostWithPrimary({ setup, faults }: Schedule): number {
  let [lost, most] = [new Set<string>(), 0];
  for (const fault of faults) {
    if (fault.after !== "previous" || fault.delayMs > 500) lost = new Set();
    if (!/^(primary|\w+ replica)$/.test(fault.target) || (fault.kind === "cut" && fault.peers !== "all"))
      continue;
    const [effect] = effectsOf(fault, { setup, manager: "clusterduck" }, { primary: "h1", leader: "h1" });
    if (effect !== undefined) lost.add(effect.host);
    if (lost.has("h1")) most = Math.max(most, lost.size - 1);
  }
  return most;
}

for (const replicas of [1, 2] as const) {
  test(`with N = ${replicas}, half of the schedules lose the primary together with N of the 2N replicas`, () => {
    const schedules = SEEDS.map((seed) => waitSchedule(seed, replicas));

    assert.ok(schedules.every(({ setup }) => LAYOUTS[setup.layout].servers.length === 2 * replicas + 1));
    assert.ok(schedules.filter((each) => lostWithPrimary(each) >= replicas).length >= SEEDS.length / 2);
  });
}

test("only Valkey with an AOF gets WAITAOF", () => {
  const setups = SEEDS.map((seed) => waitSchedule(seed, 1).setup).filter(({ wait }) => wait?.isAof);

  assert.deepEqual(
    new Set(setups.map(({ server, persistence }) => `${server} ${persistence}`)),
    new Set(["valkey aof-always", "valkey aof-everysec"]),
  );
});
