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
