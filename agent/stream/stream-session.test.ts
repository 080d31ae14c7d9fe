import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { REFUSED, aReport } from "../../test/support/decision-fixtures.js";
import { ObservationBuffer } from "./observation-buffer.js";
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

test("a stopping agent sends the reports that wait for a busy connection before it closes its stream", async () => {
  const stopping = new AbortController();
  const buffer = new ObservationBuffer();
  const options = {
    clock: new VirtualClock(),
    signal: stopping.signal,
    buffer,
    heartbeat: () => ({
      selfDoubt: { level: 0, reason: "" },
      proxies: new Map(),
      fileTrouble: null,
    }),
  };
  const session = new StreamSession(options as unknown as StreamSessionOptions);
  session.onWelcome(100);
  session.onAcknowledgement(0, () => []);
  buffer.add([aReport({ cluster: "cache", addr: "a:1" }, REFUSED, 0)]);

  stopping.abort();

  const sent = [];
  for await (const { message } of session.requests()) sent.push(message?.case);
  assert.ok(sent.includes("observations"), sent.join());
});

test("heartbeats leave with another periodic message, as often as before, and go on when that stops", async () => {
  const clock = new VirtualClock();
  const { signal } = new AbortController();
  const session = new StreamSession({ clock, signal } as unknown as StreamSessionOptions);
  const sentMs = [];
  session.attach({ onInterval: () => void sentMs.push(clock.monotonicMs()) });
  const startMs = clock.monotonicMs();
  session.onWelcome(1_000);

  await clock.advance(330);
  for (let beat = 0; beat < 6; beat++) {
    session.shareHeartbeat();
    session.onMessage();
    await clock.advance(500);
  }
  await clock.advance(500);

  assert.deepEqual(sentMs.map((atMs) => atMs - startMs).slice(0, 4), [0, 330, 1_330, 2_330]);
  assert.equal(sentMs.length, 5);
});
