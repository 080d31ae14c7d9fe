import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../../common/async/clock.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { atEnd } from "../../../test/support/at-end.js";
import { aStatus } from "../../../test/support/failover-views.js";
import { startRedis } from "../../../test/support/redis-server.js";
import type { RedisServerOptions } from "../../../test/support/redis-server.js";
import { until } from "../../../test/support/until.js";
import { RedisDriver } from "../client/driver.js";
import { Probe } from "./probe.js";

function probeOf(driver, recorded?): Probe {
  return new Probe(
    driver,
    systemClock,
    () => undefined,
    () => null,
    recorded,
  );
}

async function start(t: TestContext, config: RedisServerOptions["config"]) {
  const server = await startRedis({ config: { "repl-diskless-sync-delay": "0", ...config } });
  atEnd(t, () => server.stop());
  const client = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => client.disconnect());
  return { server, client };
}

test("a full sync repairs a damaged replica until the next write fails, and a partial one does not", async (t) => {
  const primary = await start(t, {});
  const replica = await start(t, {
    replicaof: `127.0.0.1 ${primary.server.port}`,
    "rename-command": 'APPEND ""',
  });
  const driver = new RedisDriver({
    addr: replica.server.addr,
    checks: [],
    clock: systemClock,
    timeoutMs: null,
  });
  atEnd(t, () => driver.close());
  const probe = probeOf(driver);
  const isDamagedInSync = async (): Promise<boolean | undefined> => {
    const value = String(await primary.client.incr("marker"));
    await until(async () => (await replica.client.get("marker")) === value, "the replica is in sync");
    await until(async () => !(await probe.refresh(false)), "the probe responds");
    return probe.result.status?.hasFailedWrites;
  };
  assert.equal(await isDamagedInSync(), false);
  await primary.client.append("text", "a");
  assert.equal(await isDamagedInSync(), true);

  await primary.client.call("CLIENT", "KILL", "TYPE", "replica");
  assert.equal(await isDamagedInSync(), true);

  await driver.promote();
  await driver.replicateFrom(primary.server.addr);
  assert.equal(await isDamagedInSync(), false);
  assert.equal(await replica.client.get("text"), "a");

  await primary.client.append("text", "b");
  assert.equal(await isDamagedInSync(), true);
});

test("an earlier leader's record of a repair holds only for that process and those failures", async () => {
  const isDamaged = async (changes) => {
    const status = aStatus({ runId: "run", hasFailedWrites: true, failedWrites: 2, ...changes });
    const probe = probeOf({ status: async () => status }, { runId: "run", failedWrites: 2 });
    await probe.refresh(false);
    return probe.result.status?.hasFailedWrites;
  };

  assert.equal(await isDamaged({}), false);
  for (const changes of [{ failedWrites: 3 }, { failedWrites: 1 }, { runId: "next" }])
    assert.equal(await isDamaged(changes), true);
});

const SYNCING = { isLinkUp: false, isSyncing: true };

for (const [what, later, isDamaged] of [
  ["a long sync after which the backlog is full", [SYNCING, {}], false],
  ["a sync that fails", [SYNCING, { isLinkUp: false }], true],
  ["a write that fails right after the sync", [SYNCING, { failedWrites: 3 }], true],
  ["as many failures after CONFIG RESETSTAT", [SYNCING, {}, { commandCount: 1 }], true],
  ["as many failures in a new process", [SYNCING, {}, { runId: "next" }], true],
] as const)
  test(`a damaged replica is ${isDamaged ? "still damaged" : "repaired"} after ${what}`, async () => {
    const damaged = { isLinkUp: true, hasFailedWrites: true, failedWrites: 2, commandCount: 9 };
    const statuses = [{}, ...later].map((change): ServerStatus => aStatus({ ...damaged, ...change }));
    const probe = probeOf({ status: async () => statuses.shift() });

    while (statuses.length > 0) await probe.refresh(false);

    assert.equal(probe.result.status?.hasFailedWrites, isDamaged);
  });
