import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { startManagedRedis } from "../support/managed-redis.js";
import { until } from "../support/until.js";

test("a replica that is listed by name and by address is promoted once, and stays the primary", async (t) => {
  const { primary, replica, succeed, sees } = await startManagedRedis(t);
  const alias = replica.addr.replace("127.0.0.1", "localhost");
  await succeed("nodes", "add", "cache", alias);
  await sees(["nodes", "list"], new RegExp(`${alias} +healthy `));
  // Lets the agent report both nodes.
  await delay(2_000);

  await primary.kill("SIGKILL");
  await until(() => replica.isWritable(), "the replica is promoted");
  await until(() => replica.call("CONFIG", "RESETSTAT").catch(() => false), "the counters are reset");
  // Longer than a lease, which the second node never gets.
  await delay(6_500);

  assert.doesNotMatch(String(await replica.call("INFO", "commandstats")), /cmdstat_(replicaof|slaveof)/);
  assert.ok(await replica.isWritable());
  assert.equal(await replica.keys(), 100);
});
