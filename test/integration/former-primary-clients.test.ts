import assert from "node:assert/strict";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { until } from "../support/until.js";

longTest("a client that connects to a fenced former primary is disconnected when that rejoins", async (t) => {
  const { primary, replica, sees, firstAgent, stopCoordinator, restartCoordinator } =
    await startManagedRedis(t);
  await primary.kill("SIGKILL");
  await sees(["failovers", "list"], new RegExp(`${replica.addr} +done`));
  await stopCoordinator();
  await primary.start({ isWiped: true });
  await firstAgent.event(({ event, addr }) => event === "guard.fenced" && addr === primary.addr);
  const client = new Redis(`redis://${primary.addr}`, { retryStrategy: () => null });
  atEnd(t, () => client.disconnect());
  await assert.rejects(client.set("key", "1"), /READONLY/);

  await restartCoordinator();

  await until(primary.isInSync, "the former primary is a replica");
  await until(() => client.status === "end", "the client is disconnected, and so looks up the primary again");
});
