import assert from "node:assert/strict";
import { Socket } from "node:net";
import { test, type TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

import { until } from "../../../../test/support/until.js";
import { openLoopbackCanary } from "./loopback-canary.js";

test("an echo that is unread because this process stalled is slow, not lost", async (t) => {
  const sampleAfter = await connectedCanary(t);

  for (let stall = 0; stall < 10; stall++) {
    const roundTripMs = sampleAfter(3_000) ?? 0;
    assert.ok(roundTripMs >= 3_000 && roundTripMs < Infinity, `${roundTripMs} ms`);
    await nextTurn();
  }
});

test("an echo that never arrives is lost, until a new connection works", async (t) => {
  const sampleAfter = await connectedCanary(t);

  const original = Reflect.get(Socket.prototype, "write");
  const write = t.mock.method(Socket.prototype, "write", function (this: Socket, ...args: [string]) {
    return args[0] === "." || Reflect.apply(original, this, args);
  });
  await until(() => sampleAfter(1_000) === Infinity, "the echo is lost");
  write.mock.restore();

  await until(() => sampleAfter(1_000) !== Infinity, "the echo arrives");
});

/** Resolves to a function that advances the canary's time and takes a sample. */
async function connectedCanary(t: TestContext): Promise<(elapsedMs: number) => number | null> {
  let nowMs = 0;
  const canary = openLoopbackCanary(() => nowMs);
  t.after(() => canary.close());
  await until(() => canary.sample(nowMs), "the first echo arrives");
  return (elapsedMs) => canary.sample((nowMs += elapsedMs));
}
