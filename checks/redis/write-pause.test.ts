import assert from "node:assert/strict";
import { test } from "node:test";

import { VirtualClock } from "../../common/virtual-clock.js";
import type { RedisSession } from "./session.js";
import { guardWrites } from "./write-pause.js";

test("a PING that is answered late, but within the time limit, still shows that only writes are paused", async () => {
  const clock = new VirtualClock();
  const connection = { open: async () => undefined, send: () => clock.sleep(900) };
  const session = { lend: () => ({ connection, release: () => undefined }) } as unknown as RedisSession;
  const answer = clock.sleep(2_000).then(() => assert.fail("it has timed out"));

  const finding = guardWrites({ answer, session, clock, timeoutMs: 2_000 });
  await clock.advance(2_000);

  assert.equal((await finding).outcome, "degraded");
});
