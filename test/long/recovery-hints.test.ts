/** Failovers that wait for the operator: every choice that a hint offers leads to a primary with the promised data. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { backupProcessesOf, peakMebibytesOf } from "../support/backup-processes.js";
import { succeed } from "../support/duckctl.js";
import { followHint, problemAppears, problemClears, runHint } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { READY_FOR_FAILOVER } from "../support/lease-terms.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { startProblemTier } from "../support/problem-tier.js";
import { send, start, untilReplicates } from "../support/readiness.js";
import type { RedisServer } from "../support/redis-server.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";

const FENCED = { replicaof: "127.0.0.1 0" };
const AOF = { appendonly: "yes", appendfsync: "always" };

function yamlOf(keys = "failover: auto", login = ""): string {
  return `clusters: {cache: {type: redis, health_checks: [{type: info, require_role: primary, every: 500ms, timeout: 5s, ${login}}], ${keys}}}`;
}

/** A coordinator with an agent. Automatic failover starts once all servers are nodes. */
async function manage(t: TestContext, servers: readonly { addr: string }[], policy = "{}", login = "") {
  const tier = await startProblemTier(t, yamlOf("", login), true);
  for (const { addr } of servers) await succeed(tier, "nodes", "add", "cache", addr);
  await tier.apply(yamlOf(`failover: auto, failover_policy: ${policy}`, login));
  return tier;
}

/** A primary with a key and a replica, ready for a failover. */
async function startPair(t: TestContext, policy = "{}", config = {}) {
  const primary = await start(t, config);
  const replica = await startReplica(t, primary, config);
  await send(primary, "SET", "key", "1");
  await untilReplicates(replica, primary);
  const tier = await manage(t, [primary, replica], policy);
  await untilReady(tier);
  return { tier, primary, replica };
}

const untilReady = (tier) =>
  tier.eventually(["failovers", "check", "cache"], ({ out }) => READY_FOR_FAILOVER.test(out));

/** `failovers check` updates the readiness checks in the status, which otherwise follow within 10 s. */
function untilNoProblems({ duckctl }): Promise<void> {
  return problemClears({
    duckctl: (...args) => duckctl("failovers", "check", "cache").then(() => duckctl(...args)),
  });
}

async function startReplica(t: TestContext, primary: RedisServer, config = {}): Promise<RedisServer> {
  const replica = await start(t, { ...config, replicaof: `127.0.0.1 ${primary.port}` });
  await untilReplicates(replica, primary);
  return replica;
}

/** Starts a server again, with its data directory. */
const restart = (t: TestContext, { port, dir }: RedisServer, config = {}) => start(t, config, { port, dir });

async function untilPrimary(server: RedisServer, keys: number): Promise<void> {
  await until(async () => (await send(server, "DEL", "absent").catch(() => "")) === "0", "writes succeed");
  assert.equal(await send(server, "DBSIZE"), String(keys));
}

// These tests mostly wait for timers.
void describe("recovery hints", { concurrency: 8 }, () => {
  test("before the first primary: missing nodes and a rejected login", async (t) => {
    const [one, two] = [await start(t, FENCED), await start(t, FENCED)];
    const [late, gone] = [await freePort(), await freePort()];
    const tier = await manage(t, [one, two, ...[late, gone].map((port) => ({ addr: `127.0.0.1:${port}` }))]);
    assert.match((await problemAppears(tier, /data may be on .*, /)).hint, /^Start the missing nodes/);
    const locked = await start(t, { ...FENCED, requirepass: "secret" }, { port: late });
    const { hint } = await problemAppears(tier, new RegExp(`${locked.addr} rejected the login`));
    assert.match(hint, /^Correct `password`/);
    for (const server of [one, two]) await send(server, "CONFIG", "SET", "requirepass", "secret");
    await tier.apply(yamlOf("failover: auto", "password: secret"));
    await followHint(tier, new RegExp(`data may be on 127.0.0.1:${gone} [^,]*$`));
    await untilNoProblems(tier);
  });

  for (const only of [/add/, /promote/])
    test(`replicas of a server that is not a node: ${only.source}`, async (t) => {
      const primary = await start(t);
      await send(primary, "SET", "key", "1");
      const replicas = [await startReplica(t, primary), await startReplica(t, primary)];
      const tier = await manage(t, replicas);

      await followHint(tier, /No node is a primary/, { only, fill: { ADDR: replicas[0].addr } });

      await untilPrimary(only.test("add") ? primary : replicas[0], 1);
      if (only.test("promote")) {
        const { hint } = await problemAppears(tier, /Misconfigured/);
        await send(replicas[1], "REPLICAOF", ...hint.split(" ").slice(-2));
      }
      await untilNoProblems(tier);
    });

  test("a fenced server has less data than a disconnected replica", async (t) => {
    const [fenced, larger, old] = [await start(t), await start(t), await start(t)];
    await send(fenced, "SET", "a", "1");
    await send(fenced, "REPLICAOF", "127.0.0.1", "0");
    await send(old, "MSET", "a", "1", "b", "1");
    await send(larger, "REPLICAOF", "127.0.0.1", String(old.port));
    await untilReplicates(larger, old);
    await old.kill("SIGKILL");
    await send(larger, "REPLICAOF", "127.0.0.1", String(fenced.port));
    const tier = await manage(t, [fenced, larger]);

    await followHint(tier, /the disconnected replica/, { only: /promote/, fill: { ADDR: larger.addr } });

    await untilPrimary(larger, 2);
    await untilNoProblems(tier);
  });

  test("Redis Cluster", async (t) => {
    const tier = await manage(t, [await start(t, { "cluster-enabled": "yes" })]);

    const { hint } = await problemAppears(tier, /No node reports the role/);
    await tier.apply(yamlOf(/`(.*)`/.exec(hint)?.[1]));

    await problemClears(tier, /No node reports the role/);
  });

  test("observe mode: another tool promotes a server that is not a node", async (t) => {
    const primary = await start(t);
    const [replica, outsider] = [await startReplica(t, primary), await startReplica(t, primary)];
    const tier = await startProblemTier(
      t,
      yamlOf(`failover: observe, nodes: ["${primary.addr}", "${replica.addr}"]`),
      true,
    );
    await tier.eventually(["failovers", "list"], ({ out }) => out.includes(primary.addr));
    await send(outsider, "REPLICAOF", "NO", "ONE");
    for (const server of [primary, replica])
      await send(server, "REPLICAOF", "127.0.0.1", String(outsider.port));

    await followHint(tier, /Cannot observe the primary/);

    await tier.eventually(["failovers", "list"], ({ out }) => out.includes(outsider.addr));
  });

  test("a server rejects a command for another reason than its ACL", async (t) => {
    const primary = await start(t);
    await send(primary, "SET", "key", "1");
    const other = await start(t, { "rename-command": ['REPLICAOF ""', 'SLAVEOF ""'] });
    const tier = await manage(t, [primary, other]);

    const { hint } = await problemAppears(tier, /rejected (REPLICAOF|SLAVEOF).*unknown command.*next at/);
    assert.match(hint, /^Fix the cause on that server/);
    await other.kill("SIGTERM");
    await restart(t, other, FENCED);

    await untilReplicates(other, primary);
    await untilNoProblems(tier);
  });

  test("the primary's node is a Unix socket", async (t) => {
    const [primary, other] = [await start(t), await start(t, FENCED)];
    await send(primary, "SET", "key", "1");
    const addr = `unix:${primary.socketPath}`;
    const tier = await manage(t, [{ addr }, other]);

    const { hint } = await problemAppears(tier, /cannot replicate from the Unix socket/);
    assert.match(hint, /add it as HOST:PORT\. Then remove the node of the socket/);
    await succeed(tier, "nodes", "add", "cache", primary.addr);
    await succeed(tier, "nodes", "remove", "cache", addr);

    await untilReplicates(other, primary);
    assert.equal(await send(primary, "GET", "key"), "1");
    await untilNoProblems(tier);
  });

  test("another application's server has taken a replica's address", async (t) => {
    const primary = await start(t);
    const servers = [primary, await startReplica(t, primary), await startReplica(t, primary)];
    const tier = await startProblemTier(t, yamlOf());
    const [, , stopAgent] = servers.map(({ addr }, at) =>
      startTestAgent(t, tier, `agent: {id: s${at}, nodes: [{cluster: cache, addr: "${addr}"}]}`),
    );
    await tier.eventually(["nodes", "list"], ({ out }) => out.match(/ healthy /g)?.length === 3);
    await untilReady(tier);
    await stopAgent();
    await servers[2].stop();
    const foreign = await start(t, {}, { port: servers[2].port });
    await send(foreign, "SET", "theirs", "1");

    await followHint(tier, /Failover ignores .* not the one/);

    await untilPrimary(foreign, 1);
    await problemClears(tier, /^cluster|^node/);
  });

  test("a server with data joins an empty cluster, and is to be the primary", async (t) => {
    const { tier, primary, replica } = await startPair(t);
    await send(primary, "DEL", "key");
    await succeed(tier, "nodes", "promote", "cache", replica.addr);
    const joining = await start(t);
    await send(joining, "SET", "theirs", "1");
    await succeed(tier, "nodes", "add", "cache", joining.addr);

    await followHint(tier, /joined with 1 key/);
    for (const { addr } of [primary, replica]) await succeed(tier, "nodes", "add", "cache", addr);

    for (const server of [primary, replica]) await untilReplicates(server, joining);
    await untilPrimary(joining, 1);
    await untilNoProblems(tier);
  });

  test("all servers stop", async (t) => {
    const { tier, primary, replica } = await startPair(t, "{}", AOF);
    await replica.kill("SIGTERM");
    await primary.kill("SIGTERM");
    await tier.eventually(["status"], ({ out }) => /can promote\. Restart \S+ and \S+ if/.test(out));
    await restart(t, primary, { ...AOF, ...FENCED });
    await restart(t, replica, { ...AOF, ...FENCED });
    await untilPrimary(primary, 1);
    await untilReplicates(replica, primary);
    await untilNoProblems(tier);
  });

  test("the primary is removed from the configuration", async (t) => {
    const primary = await start(t);
    await send(primary, "SET", "key", "1");
    const replica = await startReplica(t, primary);
    const declare = (...servers) =>
      yamlOf(`failover: auto, nodes: ${JSON.stringify(servers.map(({ addr }) => addr))}`);
    const tier = await startProblemTier(t, declare(primary, replica), true);
    await untilReady(tier);

    await tier.apply(declare(replica));
    assert.match(
      (await problemAppears(tier, /was removed from/)).hint,
      /^If another server .* add or restore it/,
    );
    await tier.apply(declare(primary, replica));
    await problemClears(tier, /was removed from/);
    await untilPrimary(primary, 1);

    await tier.apply(declare(replica));
    await followHint(tier, /was removed from/, { fill: { ADDR: replica.addr } });
    await untilPrimary(replica, 1);
  });

  test("the primary restarts empty while its replica is stopped", async (t) => {
    const { tier, primary, replica } = await startPair(t);
    await send(replica, "SAVE");
    await replica.kill("SIGKILL");
    await primary.kill("SIGKILL");
    const empty = await start(t, FENCED, { port: primary.port });

    const { hint } = await problemAppears(tier, /restarted and may have lost data/);
    assert.match(hint, new RegExp(`^Restart ${replica.addr}`));
    await restart(t, replica, FENCED);

    await untilPrimary(replica, 1);
    await untilReplicates(empty, replica);
    await untilNoProblems(tier);
  });

  test("a primary that restarts from an old snapshot stays fenced until its replica is back", async (t) => {
    const { tier, primary, replica } = await startPair(t);
    await send(primary, "SAVE");
    await send(primary, "MSET", "second", "1", "third", "1");
    await until(async () => (await send(replica, "DBSIZE")) === "3", "the replica has all keys");
    await send(replica, "SAVE");
    await replica.kill("SIGKILL");
    await problemAppears(tier, /No eligible replica/);
    await primary.kill("SIGKILL");
    await restart(t, primary, FENCED);

    const { hint } = await problemAppears(tier, /is fenced and rejects writes/);
    assert.match(await runHint(tier, hint), /fenced/);
    await restart(t, replica, FENCED);

    await untilPrimary(replica, 3);
    await problemClears(tier, /is fenced/);
  });

  test("a replica that rejects the login is not said to be silent", async (t) => {
    const { tier, replica } = await startPair(t);
    const admin = new Redis(replica.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());
    await admin.config("SET", "requirepass", "changed");
    await admin.client("KILL", "TYPE", "normal");

    await tier.eventually(["failovers", "check", "cache"], ({ out }) =>
      /rejects the leader's requests.*\s+try: Correct the password/.test(out),
    );
    await admin.config("SET", "requirepass", "");

    await untilNoProblems(tier);
  });

  test("an outage keeps its start when a server returns fenced, and events name an exit", async (t) => {
    const { tier, primary, replica } = await startPair(t);
    await send(replica, "SAVE");
    await replica.kill("SIGKILL");
    await tier.eventually(["events"], ({ out }) => /healthy → down: .*(exited|refused)/.test(out));
    await primary.kill("SIGKILL");
    const since = async () =>
      /No healthy nodes in cache since [\d:]+/.exec(await succeed(tier, "status"))?.[0] ?? null;
    const before = await until(since, "the outage is reported");

    await delay(1_100);
    await restart(t, replica, { ...FENCED, "replica-priority": "0" });
    await tier.eventually(["nodes", "list"], ({ out }) => out.includes("degraded"));

    assert.equal(await since(), before);
  });

  test("the primary exits while its replica rejects the login", async (t) => {
    const { tier, primary, replica } = await startPair(t);
    await until(async () => (await send(replica, "DBSIZE")) === "1", "the replica has the key");
    const admin = new Redis(replica.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());
    await admin.config("SET", "requirepass", "changed");
    await admin.client("KILL", "TYPE", "normal");
    await primary.kill("SIGKILL");

    const remedy = `log in to ${replica.addr}: correct the password`;
    await tier.eventually(["status"], ({ out }) => out.includes(remedy));
    await admin.config("SET", "requirepass", "");

    await untilPrimary(replica, 1);
  });

  test("a primary that hangs is not told to restart as if it had stopped, and keeps its unsaved data", async (t) => {
    const { tier, primary, replica } = await startPair(t, "{down_after: 1s, busy_timeout: 2s}");
    await send(replica, "CONFIG", "SET", "replica-priority", "0");
    await tier.eventually(["failovers", "check", "cache"], ({ out }) => out.includes("replica-priority 0"));
    await primary.kill("SIGSTOP");

    const { hint } = await problemAppears(tier, /no replica is eligible/);
    assert.match(hint, new RegExp(`^Restore the connection to ${primary.addr}.*restart loses`));
    await primary.kill("SIGCONT");

    await untilPrimary(primary, 1);
    await problemClears(tier, /no replica is eligible/);
  });

  test("wait_replicas: a failover waits for a replica that is not a node", async (t) => {
    const { tier, primary, replica } = await startPair(t, "{wait_replicas: 1}");
    const stranger = await startReplica(t, primary);
    await problemAppears(tier, /not nodes/);
    await primary.kill("SIGKILL");

    await followHint(tier, /\(not a node\)/, {
      only: /add/,
      before: ({ hint }) => assert.match(hint, new RegExp(`^Bring back ${primary.addr}`)),
    });

    await restart(t, primary, FENCED);
    await tier.eventually(["failovers", "list"], ({ out }) => out.match(/ done /g)?.length === 2);
    await untilNoProblems(tier);
    const current = (await send(replica, "ROLE")).startsWith("master") ? replica : stranger;
    const [one, two] = [await startReplica(t, current), await startReplica(t, current)];
    await followHint(tier, /not nodes: \S+, /, {
      fill: { ADDR: one.addr },
      before: ({ hint }) => assert.match(hint, /^Stop that replication/),
    });
    await send(two, "REPLICAOF", "NO", "ONE");
    await untilNoProblems(tier);
  });

  test("wait_replicas: the primary and a replica are lost, and a new node is added", async (t) => {
    const primary = await start(t, AOF);
    const [left, lost] = [await startReplica(t, primary, AOF), await startReplica(t, primary, AOF)];
    await send(primary, "SET", "key", "1");
    for (const replica of [left, lost]) await untilReplicates(replica, primary);
    const tier = await manage(t, [primary, left, lost], "{wait_replicas: 1}");
    await untilReady(tier);
    await lost.kill("SIGKILL");
    await primary.kill("SIGKILL");
    const waits = /Failover waits for .*confirmed writes/;
    const added = await start(t, FENCED);
    await problemAppears(tier, waits);
    await succeed(tier, "nodes", "add", "cache", added.addr);
    await tier.eventually(["status"], ({ out }) => out.includes(`${added.addr} is new`));
    await succeed(tier, "nodes", "remove", "cache", added.addr);
    await tier.eventually(["status"], ({ out }) => !out.includes("is new"));

    const { hint } = await problemAppears(tier, waits);
    for (const server of [primary, lost]) {
      assert.match(hint, new RegExp(`^Bring back [^A-Z]*${server.addr}`));
      await restart(t, server, { ...AOF, ...FENCED });
    }

    await untilNoProblems(tier);
    assert.equal(await send(left, "DBSIZE"), "1");
  });

  test("a primary that is shutting down", async (t) => {
    const { tier, primary, replica } = await startPair(t);
    await replica.kill("SIGSTOP");
    await send(primary, "SET", "key", "2");
    const stopping = primary.kill("SIGTERM");

    const { hint } = await problemAppears(tier, /is shutting down/);
    assert.match(hint, /^Wait/);
    assert.ok((await runHint(tier, hint)).includes(primary.addr));
    await replica.kill("SIGCONT");
    await stopping;

    await untilPrimary(replica, 1);
    await problemClears(tier, /is shutting down/);
  });

  test("a dataset that is too large for a backup can be saved by hand, or with a higher limit", async (t) => {
    const { tier, primary, replica } = await startPair(t, "{max_backup_size: 1}", AOF);
    await primary.kill("SIGKILL");
    await untilPrimary(replica, 1);
    await send(replica, "SET", "key", "newer");
    await restart(t, primary, { ...AOF, ...FENCED });

    const { hint } = await problemAppears(tier, /stays fenced.*max_backup_size/);
    assert.match(await send(primary, /with (\w+), copy the file/.exec(hint)?.[1] ?? ""), /saving started/);
    await tier.apply(yamlOf("failover: auto, failover_policy: {max_backup_size: 1GiB}"));

    await untilReplicates(primary, replica);
    assert.match(await succeed(tier, "failovers", "show"), /was saved to/);
    await untilNoProblems(tier);
  });

  test("a resync during a backup ends the backup", async (t) => {
    const cluster = await startManagedRedis(t, { config: AOF });
    const { primary, replica, pids } = cluster;
    await primary.kill("SIGKILL");
    await until(() => replica.isWritable(), "the replica is promoted");
    await replica.call("DEL", "1");
    await primary.start();
    const backup = await until(() => backupProcessesOf(pids().agent)[0] ?? null, "a backup starts");
    process.kill(backup, "SIGSTOP");
    const resume = () => peakMebibytesOf(backup) > 0 && process.kill(backup, "SIGCONT");
    atEnd(t, resume);

    const duckctl = (...args) => cluster.duckctl(...args, ...(args[0] === "nodes" ? ["--yes"] : []));
    await followHint({ duckctl }, /is fenced while/, { after: resume });

    await until(async () => (await primary.keys()) === 99, "it has the new primary's data");
    await until(() => peakMebibytesOf(backup) === 0, "the backup process exits");
    await untilNoProblems(cluster);
  });

  test("after a restore of the coordinators, the operator chooses the newer data", async (t) => {
    const cluster = await startManagedRedis(t, { config: AOF });
    const { primary, replica } = cluster;
    const snapshot = join(cluster.folder, "snapshot");
    await cluster.succeed("snapshot", "save", snapshot);
    await primary.kill("SIGKILL");
    await until(() => replica.isWritable(), "the replica is promoted");
    await replica.fill(50);
    await cluster.stopCoordinator();
    await replica.call("REPLICAOF", "127.0.0.1", "0");
    await primary.start();
    await cluster.restartCoordinator(snapshot);

    await followHint(cluster, /restored from a backup/, { fill: { ADDR: replica.addr } });

    await until(async () => (await primary.keys()) === 150, "the old primary has the newer data");
    await untilNoProblems(cluster);
  });
});
