/** Everyday operations and application faults that must end without an operator, with real servers and programs. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { succeed } from "../support/duckctl.js";
import { problemAppears } from "../support/follow-hint.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { startProblemTier } from "../support/problem-tier.js";
import { send, start, untilReplicates } from "../support/readiness.js";
import { until } from "../support/until.js";

const ENDLESS = "while true do end";

function clusterOf(name, servers) {
  const nodes = JSON.stringify(servers.map(({ addr }) => addr));
  return `clusters: {${name}: {type: redis, failover: auto, nodes: ${nodes}, health_checks: [{type: info, require_role: primary, every: 200ms}]}}`;
}

async function startCluster(t, ...replicaConfigs) {
  const primary = await start(t);
  await send(primary, "SET", "key", "1");
  const replicaof = `127.0.0.1 ${primary.port}`;
  const replicas = await Promise.all(replicaConfigs.map((config) => start(t, { ...config, replicaof })));
  for (const replica of replicas) await untilReplicates(replica, primary);
  const tier = await startProblemTier(t, clusterOf("cache", [primary, ...replicas]), true);
  const isReady = async () =>
    new RegExp(`eligible for promotion: ${replicas.length} of`).test(
      (await tier.duckctl("failovers", "check", "cache")).out,
    );
  await until(
    async () => (await isReady()) && /done/.test((await tier.duckctl("failovers", "list")).out),
    "failover is ready",
  );
  return { tier, primary, replicas };
}

const isPrimary = async (server) => /role:master/.test(String(await send(server, "INFO", "replication")));

void describe("Redis without an operator", { concurrency: 3 }, () => {
  for (const [what, run] of [
    ["script", (server) => server.call("EVAL", ENDLESS, "0")],
    [
      "function",
      async (server) => {
        await server.call(
          "FUNCTION",
          "LOAD",
          `#!lua name=app\nredis.register_function('spin', function() ${ENDLESS} end)`,
        );
        return server.call("FCALL", "spin", "0");
      },
    ],
  ] as const)
    void test(`an endless ${what} that has not written is stopped, and the primary stays`, async (t) => {
      const { primary, replica } = await startManagedRedis(t, {
        config: { "lua-time-limit": "500" },
        policy: "{busy_timeout: 4s}",
      });

      await assert.rejects(run(primary), /killed/);

      await until(() => primary.isWritable(), "the primary accepts writes");
      assert.ok(await replica.isInSync());
    });

  void test("a replica that has applied writes to the wrong database loses to an intact one", async (t) => {
    const { primary, replicas } = await startCluster(t, { databases: "4", "replica-priority": "1" }, {});
    const [damaged, intact] = replicas;
    await send(primary, "EVAL", "redis.call('select', 9) redis.call('set', 'key', 9)", "0");
    await until(async () => (await send(damaged, "GET", "key")) === "9", "the damage is done");

    await primary.kill("SIGKILL");

    await until(async () => (await isPrimary(damaged)) || (await isPrimary(intact)), "a replica is promoted");
    assert.ok(await isPrimary(intact));
  });

  void test("a replica that a full sync has repaired can replace the primary after a change of the leader", async (t) => {
    const {
      primary,
      replica,
      sees,
      succeed: run,
      restartCoordinator,
    } = await startManagedRedis(t, {
      config: { "repl-backlog-size": "16384", "replica-read-only": "no" },
      policy: "{wait_replicas: 1}",
    });
    await replica.call("LPUSH", "counter", "not a number");
    await primary.call("INCR", "counter");
    await sees(
      ["failovers", "check", "cache"],
      /failover could wait for it, because replicated writes have failed/,
    );
    // The replica misses more than the backlog holds.
    await primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 1 1 0");
    await primary.call("SET", "filler", "x".repeat(1_000_000));
    await primary.call("SET", "filler", "x".repeat(1_000_000));
    await primary.call("CONFIG", "SET", "client-output-buffer-limit", "replica 0 0 0");
    await until(
      async () => (await replica.call("TYPE", "counter").catch(String)) === "string",
      "the full sync",
    );
    await sees(["failovers", "check", "cache"], /is ready for automatic failover/);
    await primary.call("INCR", "counter");
    await until(async () => (await replica.call("GET", "counter")) === "2", "a write hides the sync");
    // The log is ordered, so the leader's finding is committed before this change.
    await run("nodes", "spare", "cache", replica.addr);

    await restartCoordinator();
    await sees(["failovers", "check", "cache"], /is ready for automatic failover/);
    await primary.kill("SIGKILL");

    await until(() => replica.isWritable(), "the replica is promoted");
    assert.equal(await replica.call("GET", "counter"), "2");
  });

  void test("a drained replica that replaces the primary gets the writes", async (t) => {
    const { primary, replica, succeed: run, sees, duckctl } = await startManagedRedis(t);
    await run("nodes", "drain", "cache", replica.addr, "--yes");

    await primary.kill("SIGKILL");

    await sees(["nodes", "list"], new RegExp(`${replica.addr} +healthy +in `));
    assert.ok(await replica.isWritable());
    assert.doesNotMatch((await duckctl("status")).out, /No healthy nodes/);
    await run("nodes", "disable", "cache", replica.addr, "--yes");
    await sees(["nodes", "list"], new RegExp(`${replica.addr} +healthy +out `));
  });

  void test("a renamed cluster keeps its primary, although a fenced replica is its first node", async (t) => {
    const { tier, primary, replicas } = await startCluster(t, {});
    const [replica] = replicas;
    await tier.apply(clusterOf("orders", []));
    await send(replica, "REPLICAOF", "127.0.0.1", "0");

    await succeed(tier, "nodes", "add", "orders", replica.addr);
    await problemAppears(tier, /was the primary of these servers in cluster cache/);
    await succeed(tier, "nodes", "add", "orders", primary.addr);

    await untilReplicates(replica, primary);
    assert.equal(await send(primary, "SET", "key", "2"), "OK");
  });
});
