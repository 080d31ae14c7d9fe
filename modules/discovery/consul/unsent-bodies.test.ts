import assert from "node:assert/strict";
import { Socket } from "node:net";
import { test } from "node:test";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { UnsentBodies } from "./unsent-bodies.js";

test("a client that does not read its response is disconnected after 30 seconds", async () => {
  const clock = new VirtualClock();
  const unsent = new UnsentBodies(clock, 100);
  const [slow, quick, body] = [new Socket(), new Socket(), Buffer.alloc(10)];
  unsent.add(body, slow);
  unsent.add(body, quick)();

  await clock.advance(29_000);
  assert.equal(slow.destroyed, false);
  await clock.advance(2_000);

  assert.deepEqual([slow.destroyed, quick.destroyed], [true, false]);
});

test("the readers of the oldest body are disconnected to make room, and a shared body counts once", () => {
  const unsent = new UnsentBodies(new VirtualClock(), 100);
  const shared = Buffer.alloc(40);

  const sockets = [shared, shared, shared, Buffer.alloc(40), Buffer.alloc(40)].map((body, at) => {
    const socket = new Socket();
    unsent.add(body, socket);
    if (at === 2) unsent.add(Buffer.alloc(60), new Socket())();
    return socket;
  });

  assert.deepEqual(
    sockets.map(({ destroyed }) => destroyed),
    [true, true, true, false, false],
  );
});
