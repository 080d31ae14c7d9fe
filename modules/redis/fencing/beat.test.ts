import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { Beat } from "./beat.js";

/** Checks `count` servers for three seconds, and returns when each was checked. */
async function checkTimes(count: number, beats: number): Promise<number[][]> {
  const clock = new VirtualClock({ turns: 0 });
  const beat = new Beat(clock);
  const all = Array.from({ length: count }, (): number[] => []);
  for (const times of all) {
    const place = beat.takePlace();
    const check = (): void => {
      times.push(clock.monotonicMs());
      beat.onNextTurn(check, place, beats);
    };
    beat.onNextTurn(check, place, beats);
    await clock.advance(0.1);
  }
  await clock.advance(3_000);
  return all;
}

test("a few servers share their wake-ups", async () => {
  const times = await checkTimes(20, 1);

  assert.equal(new Set(times.flat()).size, times[0]?.length);
});

test("each of many servers is checked every second, and never many at once", async () => {
  const all = await checkTimes(400, 3);

  for (const times of all) {
    assert.ok(times.length >= 3);
    assert.ok(times.slice(1).every((atMs, at) => atMs - times[at] < 1_000));
  }
  const counts = new Map<number, number>();
  for (const atMs of all.flat()) counts.set(atMs, (counts.get(atMs) ?? 0) + 1);
  assert.ok(Math.max(...counts.values()) <= 50);
});

test("a cancelled check does not run, and leaves no timer", async () => {
  const clock = new VirtualClock();

  new Beat(clock).onNextTurn(() => assert.fail("checked"), 0, 1)();

  assert.equal(clock.pendingTimers, 0);
  await clock.advance(1_000);
});

test("one dead server is polled as often as wanted, and a hundred together less than 400 times per second", () => {
  const beat = new Beat(new VirtualClock());
  const fencers = Array.from({ length: 100 }, () => ({}));
  assert.equal(beat.pauseOf(fencers[0], 1), 1);

  for (const fencer of fencers) beat.pauseOf(fencer, 1);
  assert.ok((beat.pauseOf(fencers[0], 1) ?? Infinity) > 250);

  for (const fencer of fencers) beat.pauseOf(fencer, null);
  assert.equal(beat.pauseOf(fencers[0], 1), 1);
});
