import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { RedisSession } from "./session.js";
import { detectWritePause } from "./write-pause.js";

/** The PING is sent after 1,000 of 2,000 ms, and answered at 1,900. */
async function outcomeWhenWritten(writtenMs: number): Promise<string> {
  const clock = new VirtualClock();
  const connection = { open: async () => undefined, send: () => clock.sleep(900) };
  const session = { acquire: () => ({ connection, release: () => undefined }) } as unknown as RedisSession;
  const write = clock.sleep(writtenMs).then(() => ({ outcome: "passed" }) as const);

  const finding = detectWritePause({ write, session, clock, timeoutMs: 2_000 });
  await clock.advance(2_000);

  return (await finding).outcome;
}

test("a late PING reply within the timeout still shows that only writes are paused", async () => {
  assert.equal(await outcomeWhenWritten(2_000), "degraded");
});

test("a stalled server that completes the write right after the PING passes", async () => {
  assert.equal(await outcomeWhenWritten(1_910), "passed");
});
