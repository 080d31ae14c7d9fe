import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { test } from "node:test";
import { systemClock } from "./clock.js";

test("sleep() ends early when its signal aborts, and leaves no listener", async () => {
  const stop = new AbortController();
  await systemClock.sleep(1, stop.signal);
  const sleeping = systemClock.sleep(3_600_000, stop.signal);

  stop.abort();

  await Promise.all([sleeping, systemClock.sleep(3_600_000, stop.signal)]);
  assert.deepEqual(getEventListeners(stop.signal, "abort"), []);
});

test("an overdue timer fires and a very long one waits, without a warning from Node", async (t) => {
  const warn = t.mock.method(process, "emitWarning", () => undefined);
  const fired: string[] = [];
  t.after(systemClock.after(90 * 86_400_000, () => fired.push("long")));
  systemClock.after(-5, () => fired.push("overdue"));

  await systemClock.sleep(-5);
  await systemClock.sleep(5);

  assert.deepEqual(fired, ["overdue"]);
  assert.equal(warn.mock.callCount(), 0);
});
