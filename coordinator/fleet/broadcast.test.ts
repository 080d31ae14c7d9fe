import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { Broadcast } from "./broadcast.js";

function audience(size: number) {
  const clock = new VirtualClock();
  const all = Array.from({ length: size }, () => ({ told: 0 }));
  return {
    clock,
    all,
    broadcast: new Broadcast(
      clock,
      () => all,
      (each) => each.told++,
    ),
  };
}

test("a few are told at once, each time", () => {
  const { all, broadcast } = audience(50);

  broadcast.send();
  broadcast.send();

  assert.ok(all.every(({ told }) => told === 2));
});

test("thousands are told in turns, and once more of all that has happened meanwhile", async () => {
  const { clock, all, broadcast } = audience(5_000);

  for (let change = 0; change < 100; change++) broadcast.send();
  assert.equal(all.at(-1)?.told, 0);
  await clock.advance(1_000);

  assert.ok(all.every(({ told }) => told === 2));
});
