import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../../../common/async/clock.js";
import { silentLogger } from "../../../../common/logging/logger.js";
import { CLIENT_NAME } from "../../../../common/redis/resp/connection.js";
import { atEnd } from "../../../../test/support/at-end.js";
import { aServer, aView } from "../../../../test/support/failover-views.js";
import { startRedis } from "../../../../test/support/redis-server.js";
import { ScriptedState } from "../../../../test/support/scripted-state.js";
import { watchFormerPrimary } from "./former-primaries.js";

const HOUR = 3_600;
const FENCED = "127.0.0.1 0";

test("readers of a former primary keep their connections", async (t) => {
  assert.deepEqual(await disconnectSeconds(t, {}), []);
});

test("a client that writes to a former primary half an hour late is disconnected once, within seconds", async (t) => {
  const seconds = await disconnectSeconds(t, { writes: (second, count) => second >= 1_800 && count === 0 });

  assert.equal(seconds.length, 1);
  assert.ok(seconds[0] <= 1_815, `${seconds[0]}`);
});

test("a client that is sent back for 20 s is disconnected again afterwards", async (t) => {
  const seconds = await disconnectSeconds(t, { writes: () => true });

  assert.ok(
    seconds.some((second) => second > 20 && second < 60),
    seconds.join(),
  );
});

test("a client that never leaves disturbs the readers less and less", async (t) => {
  const seconds = await disconnectSeconds(t, { writes: () => true });

  assert.ok(seconds.filter((second) => second > 600).length <= 3, seconds.join());
});

test("the writes of a health check disconnect no reader", async (t) => {
  assert.deepEqual(await disconnectSeconds(t, { hasWritingCheck: true }), []);
});

test("a client that writes is told from a health check that sends the same command", async (t) => {
  const writes = (second, count) => second >= 1_800 && count === 0;

  const seconds = await disconnectSeconds(t, { hasWritingCheck: true, writes });

  assert.equal(seconds.length, 1);
  assert.ok(seconds[0] >= 1_800 && seconds[0] <= 1_815, `${seconds[0]}`);
});

test("a new leader disconnects a client within 11 s, however long ago the failover was", async (t) => {
  const scene = { hasWritingCheck: true, writes: (_second, count) => count === 0, replacedAtMs: 0 };

  const seconds = await disconnectSeconds(t, scene);

  assert.ok(seconds[0] <= 11, seconds.join());
});

test("a former primary that stays fenced loses its idle clients", async (t) => {
  assert.equal((await disconnectSeconds(t, { replicaof: FENCED })).length, 1);
});

test("a backup is not interrupted if its connection cannot be told from the clients'", async (t) => {
  const seconds = await disconnectSeconds(t, { replicaof: FENCED, backupSeconds: 100, acl: "-client|list" });

  assert.equal(seconds.length, 1);
  assert.ok(seconds[0] >= 100);
});

test("clients stay while the primary is down, and under failover: off", async (t) => {
  assert.deepEqual(await disconnectSeconds(t, { writes: () => true, primary: "down" }), []);
  assert.deepEqual(await disconnectSeconds(t, { writes: () => true, failover: "off" }), []);
});

/** Watches a real server for an hour of virtual time, and returns when its client was disconnected. */
async function disconnectSeconds(t, scene) {
  const { replicaof = "127.0.0.1 1", failover = "manual", primary = "healthy", backupSeconds = 0 } = scene;
  const server = await startRedis({ config: { replicaof } });
  atEnd(t, () => server.stop());
  const { addr, port } = server;
  const client = new Redis(port, "127.0.0.1", { retryStrategy: () => 1 }).on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  await client.acl("SETUSER", "default", scene.acl ?? "on");
  // An error from before the watch, such as one during the switchover.
  await assert.rejects(client.set("key", "1"), /READONLY/);
  const [, runId] = /run_id:(\w+)/.exec(await client.info());
  const check = new Redis(port, "127.0.0.1", { connectionName: CLIENT_NAME }).on("error", () => undefined);
  atEnd(t, () => check.disconnect());
  const checks = scene.hasWritingCheck ? ", health_checks: [{type: basic, commands: [[SET, x, y]]}]" : "";
  const replica = new ScriptedState(
    `{cache: {type: redis, failover: ${failover}, nodes: ["${addr}", "127.0.0.1:1"]${checks}}}`,
  );
  replica.decide("cache/127.0.0.1:1", primary, { role: "primary" });
  const stop = new AbortController();
  const seconds = [];
  let [second, id] = [0, await client.client("ID")];
  const sleep = async (durationMs) => {
    const current = await client.client("ID");
    if (current !== id) seconds.push(second);
    [second, id] = [second + durationMs / 1_000, current];
    if (scene.hasWritingCheck) await assert.rejects(check.set("x", "y"), /READONLY/);
    if (scene.writes?.(second, seconds.length)) await assert.rejects(client.set("key", "1"));
    if (second > HOUR) stop.abort();
  };
  const known = aServer(addr, { runId });
  await watchFormerPrimary(
    { cluster: "cache", addr },
    {
      replica,
      viewOf: async () =>
        aView([{ ...known, attempts: { ...known.attempts, isBackingUp: second < backupSeconds } }]),
      clock: { ...systemClock, sleep, monotonicMs: () => second * 1_000 },
      logger: silentLogger,
      replacedAtMs: scene.replacedAtMs ?? Date.now(),
      signal: stop.signal,
    },
  );
  return seconds;
}
