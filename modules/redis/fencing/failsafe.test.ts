import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { RedisDriver } from "../client/driver.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { Failsafe } from "./failsafe.js";

/** An agent that runs for one turn of its event loop at a time: first its timers, and then the replies that wait. */
function starvedAgent() {
  const clock = new VirtualClock();
  const world = { nowMs: 0, waiting: [], confirmedMs: [] };
  clock.monotonicMs = () => world.nowMs;
  const socket = {
    isOpen: true,
    isEnded: false,
    send: () => new Promise((resolve) => world.waiting.push(resolve)),
    destroy: () => undefined,
    abort: () => undefined,
  };
  const failsafe = new Failsafe(
    clock,
    (addr) => new RedisDriver({ addr, checks: [], clock, timeoutMs: 2_000, connect: () => socket }),
  );
  const query = () => failsafe.query(["b:1"], ({ sentMs }) => world.confirmedMs.push(sentMs));
  const runAfter = async (pauseMs: number, timers = query) => {
    world.nowMs += pauseMs;
    const replies = world.waiting.splice(0);
    timers();
    for (const reply of replies) reply("run_id:b\r\nrole:slave\r\n");
    await setImmediate();
  };
  return { world, failsafe, query, runAfter };
}

for (const pauseMs of [500, 2_100])
  test(`an agent that runs once in ${pauseMs} ms gets a confirmation each time, dated by its query`, async () => {
    const { world, runAfter } = starvedAgent();

    for (let turn = 0; turn < 4; turn++) await runAfter(pauseMs);

    assert.deepEqual(world.confirmedMs, [pauseMs, 2 * pauseMs, 3 * pauseMs]);
  });

test("a reply causes no further query unless one was due, and none after the failsafe is closed", async () => {
  for (const isClosed of [false, true]) {
    const { world, failsafe, query, runAfter } = starvedAgent();
    await runAfter(0);

    await runAfter(500, () => isClosed && (query(), failsafe.close()));

    assert.deepEqual(world.waiting, []);
  }
});
