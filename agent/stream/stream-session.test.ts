import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { StreamSession } from "./stream-session.js";
import type { StreamSessionOptions } from "./stream-session.js";

test("a heartbeat cancels the timer of the waiting reports, and a later report sets a new one", async () => {
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  const session = new StreamSession({ clock, signal } as unknown as StreamSessionOptions);
  session.onWelcome(100);
  session.scheduleFlush(false);

  await clock.advance(100);
  assert.equal(clock.pendingTimers, 1);
  session.scheduleFlush(false);
  assert.equal(clock.pendingTimers, 2);
});
