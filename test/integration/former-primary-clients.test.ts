import assert from "node:assert/strict";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { longTest } from "../support/effort.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { until } from "../support/until.js";

longTest("a client that connects to a fenced former primary is disconnected when that rejoins", async (t) => {
  const { primary, replica, sees, stopCoordinator, restartCoordinator } = await startManagedRedis(t);
  await primary.kill("SIGKILL");
  await sees(["failovers", "list"], new RegExp(`${replica.addr} +done`));
  await stopCoordinator();
  await primary.start({ isWiped: true });
  await until(
    async () =>
      /cmdstat_client\|unpause/.test(String(await primary.call("INFO", "commandstats").catch(() => ""))),
    "the agent has completed its fence",
  );
  const client = new Redis(`redis://${primary.addr}`, { retryStrategy: () => null });
  atEnd(t, () => client.disconnect());
  await assert.rejects(client.set("key", "1"), /READONLY/);

  await restartCoordinator();

  await until(primary.isInSync, "the former primary is a replica");
  await until(() => client.status === "end", "the client is disconnected, and so looks up the primary again");
});
