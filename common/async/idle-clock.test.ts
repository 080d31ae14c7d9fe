import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { IdleClock } from "./idle-clock.js";
import { repeatEvery } from "./repeat.js";

async function idleChore() {
  const clock = new VirtualClock();
  const idle = new IdleClock(clock);
  let count = 0;
  const stop = repeatEvery(idle, 500, () => count++);
  const runsIn = async (durationMs: number): Promise<number> => {
    const before = count;
    await clock.advance(durationMs);
    return count - before;
  };
  assert.equal(await runsIn(5_000), 10);
  await clock.advance(57_000);
  return { idle, stop, runsIn };
}

test("a chore runs every five seconds while nothing changes", async () => {
  const { runsIn } = await idleChore();

  assert.equal(await runsIn(60_000), 12);
});

test("a change runs a postponed chore immediately, once, and then at its own pace", async () => {
  const { idle, runsIn } = await idleChore();

  idle.wake();
  idle.wake();

  assert.equal(await runsIn(1), 1);
  assert.equal(await runsIn(5_000), 10);
});

test("a cancelled chore does not run, whether it was postponed or woken", async () => {
  for (const isWokenFirst of [false, true]) {
    const { idle, stop, runsIn } = await idleChore();

    if (isWokenFirst) idle.wake();
    stop();
    idle.wake();

    assert.equal(await runsIn(60_000), 0);
  }
});
