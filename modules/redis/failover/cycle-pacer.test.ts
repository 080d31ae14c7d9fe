import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { CyclePacer } from "./cycle-pacer.js";

/** 300 clusters request a cycle together. */
function crowd(urgency = "routine") {
  const clock = new VirtualClock({ turns: 0 });
  const pacer = new CyclePacer(clock);
  const turns = Array.from({ length: 300 }, () => pacer.request(urgency, () => undefined));
  return { clock, pacer, turns, started: () => turns.filter(({ waitedMs }) => waitedMs !== null).length };
}

for (const urgency of ["routine", "urgent"])
  test(`no more ${urgency} cycles start together after a stall than without one`, async () => {
    const { clock, started } = crowd(urgency);
    const together = started();

    clock.stall(5_000);
    await clock.advance(0);

    assert.equal(started(), 2 * together);
    assert.ok(started() < 150);
  });

test("every cluster gets its turn in order, also from a leader that is always late", async () => {
  const { clock, pacer, turns, started } = crowd();

  for (let round = 0; round < 20; round++) {
    for (let again = 0; again < 50; again++) pacer.request("routine", () => undefined);
    clock.stall(400);
    await clock.advance(0);
    assert.ok(turns.slice(0, started()).every(({ waitedMs }) => waitedMs !== null));
  }

  assert.equal(started(), 300);
  // Otherwise the gaps between a server's probes would count against it.
  const punctual = crowd();
  await punctual.clock.advance(10_000);
  assert.equal(turns.at(-1).waitedMs, punctual.turns.at(-1).waitedMs);
});

test("a turn's wait includes the queue, but no stall", async () => {
  const { clock, turns } = crowd();

  await clock.advance(1_000);
  clock.stall(60_000);
  await clock.advance(3_000);

  const waitedMs = turns.at(-1).waitedMs;
  assert.ok(waitedMs > 2_000 && waitedMs < 3_000, String(waitedMs));
  assert.equal(clock.pendingTimers, 0);
});

test("an urgent cycle does not wait for routine ones, and cancelled ones delay no other", async () => {
  const { clock, pacer, turns } = crowd();

  assert.equal(pacer.request("urgent", assert.fail).waitedMs, 0);
  for (const turn of turns.slice(0, -1)) turn.cancel();
  await clock.advance(50);

  assert.notEqual(turns.at(-1).waitedMs, null);
});
