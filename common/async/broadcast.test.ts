import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { Broadcast } from "./broadcast.js";

function audience(size: number) {
  const clock = new VirtualClock();
  const all = Array.from({ length: size }, () => ({ notified: 0 }));
  return {
    clock,
    all,
    broadcast: new Broadcast(
      clock,
      () => all,
      (each) => each.notified++,
    ),
  };
}

test("a few listeners are notified immediately on every send", () => {
  const { all, broadcast } = audience(50);

  broadcast.send();
  broadcast.send();

  assert.ok(all.every(({ notified }) => notified === 2));
});

test("thousands of listeners are notified in batches, and changes during a round cause one more round", async () => {
  const { clock, all, broadcast } = audience(5_000);

  for (let change = 0; change < 100; change++) broadcast.send();
  assert.equal(all.at(-1)?.notified, 0);
  await clock.advance(1_000);

  assert.ok(all.every(({ notified }) => notified === 2));
});
