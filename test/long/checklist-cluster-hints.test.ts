/** Follows the checklist's hints about nodes, replicas, Sentinels and agents, with a real coordinator. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { followHint, problemAppears, problemClears, runHint } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { untilWatched } from "../support/lease-terms.js";
import { needCommand, needProgram, skipTest } from "../support/needs.js";
import { startProblemTier } from "../support/problem-tier.js";
import { runProgram } from "../support/program.js";
import {
  check,
  checklistOf,
  findingAppears,
  followFinding,
  only,
  partsOf,
  replicaOf,
  send,
  sendAll,
  start,
  untilLinked,
} from "../support/readiness.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import type { RedisServer } from "../support/redis-server.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";

const AUTO = "failover: auto";
const DUCK = "username: duck, password: secret";
const waitFor = (replicas: number): string => `${AUTO}, failover_policy: {wait_replicas: ${replicas}}`;

function yamlOf(servers: readonly { readonly addr: string }[], keys: string, login = ""): string {
  const nodes = JSON.stringify(servers.map(({ addr }) => addr));
  return `clusters: {cache: {type: redis, nodes: ${nodes}, health_checks: [{type: info, require_role: primary, every: 300ms, timeout: 5s, ${login}}], ${keys}}}`;
}

async function startPair(t: TestContext, config: Parameters<typeof start>[1] = {}) {
  const primary = await start(t, config);
  await send(primary, "SET", "kept", "1");
  const replica = await start(t, { ...config, ...replicaOf(primary) });
  await untilLinked(replica);
  return [primary, replica] as const;
}

async function startCluster(t: TestContext, yaml: string, withAgent = true) {
  const tier = await startProblemTier(t, yaml, withAgent);
  const checklist = checklistOf(tier);
  return {
    ...tier,
    shows: (finding: RegExp) => findingAppears(checklist, finding),
    follow: (finding: RegExp, steps: (hint: string) => unknown) => followFinding(checklist, finding, steps),
  };
}

/** The nodes are not in the file, so they can be removed, and validation cannot compare their number with the policy. */
async function startWithAdded(t: TestContext, servers: readonly RedisServer[], keys: string) {
  const tier = await startCluster(t, yamlOf([], keys));
  for (const { addr } of servers) await succeed(tier, "nodes", "add", "cache", addr);
  return tier;
}

// These tests mostly wait for timers.
void describe("checklist hints", { concurrency: 6 }, () => {
  test("an agent that may not change roles fences once its user has the right", async (t) => {
    const servers = await startPair(t, { user: "duck on >secret ~* &* +@all -replicaof -slaveof" });
    const tier = await startCluster(t, yamlOf(servers, AUTO, DUCK));
    const finding = /^No fencing for .*: agent a1 cannot fence it/;

    await tier.follow(finding, async (hint) => {
      assert.match(hint, /^Check the log of agent a1/);
      // This agent runs in the coordinator's process.
      const log = await succeed(tier, "coordinators", "log");
      const [command = ""] = partsOf(log, /denies REPLICAOF[^]*?`(ACL SETUSER .*?)`/);
      await sendAll(servers, command.replace("NAME", "duck"));
    });

    await problemClears(tier);
  });

  test("an agent tells two containers with the same port apart once it may run CLIENT INFO", async (t) => {
    if (process.getuid?.() !== 0) skipTest("needs root for a PID namespace");
    const [port, dir] = [await freePort(), await temporaryFolder(t)];
    const servers = ["127.0.0.1", "127.0.0.2"].map((host, at) => {
      const role = at === 0 ? [] : ["--replicaof", "127.0.0.1", String(port)];
      const settings = `--bind ${host} --port ${port} --repl-diskless-sync-delay 0 --user duck on >secret ~* &* +@all -client|info`;
      const args = ["--pid", "--kill-child", needProgram("redis-server"), ...settings.split(" "), ...role];
      const child = spawn(needCommand("unshare"), args, { cwd: dir, stdio: "ignore" });
      atEnd(t, () => child.kill("SIGKILL"));
      return { addr: `${host}:${port}` };
    });
    for (const server of servers) await until(() => send(server, "PING").catch(() => null), "Redis starts");
    const tier = await startCluster(t, yamlOf(servers, AUTO, DUCK));
    await tier.shows(/^Replicas eligible/);

    await tier.follow(/^The agent cannot see the Redis process/, (hint) =>
      sendAll(servers, `ACL SETUSER duck ${partsOf(hint, /the ACL right (\S+)\./).join("")}`),
    );

    await tier.shows(/^Agents can distinguish/);
  });

  test("an agent is started, and started again after its loss", async (t) => {
    const servers = await startPair(t);
    const tier = await startCluster(t, yamlOf(servers, AUTO), false);
    const startAgent = (id = "") => startTestAgent(t, tier, `agent: {id: ${id}, dns: false, http: false}`);
    let stop = async (): Promise<void> => undefined;

    await problemAppears(tier, /No fencing for the primary .*: no agent runs/);
    await tier.follow(/^No fencing for 127.*: no agent runs/, (hint) => {
      assert.match(hint, /^Start duck-agent on the host of every Redis node/);
      stop = startAgent("local");
    });
    await tier.shows(/^An agent runs on the host of every node/);
    await problemClears(tier);
    await stop();
    await problemAppears(tier, /No fencing for the primary .*: agent local is disconnected/);
    await tier.follow(/^No fencing for 127.*: agent local is disconnected/, (hint) =>
      startAgent(...partsOf(hint, /^Start or restart agent (\S+)/)),
    );

    await problemClears(tier);
  });

  test("an agent saves the promotable replicas once its state_dir is writable", async (t) => {
    const [primary, former] = await startPair(t);
    const tier = await startWithAdded(t, [primary, former], AUTO);
    await untilWatched(join(tier.folder, "agent"), [former.addr]);
    // A folder in the place of the file also stops root.
    const file = join(tier.folder, "agent", "assignment.json");
    await rm(file);
    await mkdir(file);
    const replica = await start(t, replicaOf(primary));
    await succeed(tier, "nodes", "add", "cache", replica.addr);
    await succeed(tier, "nodes", "remove", "cache", former.addr);

    await tier.follow(/has not saved which replicas it watches/, (hint) => {
      assert.match(hint, /state_dir is writable/);
      return rm(file, { recursive: true });
    });

    await problemClears(tier);
  });

  test("an agent that cannot see the Redis process gets a lower busy_timeout, or moves to its PID namespace", async (t) => {
    if (process.getuid?.() !== 0) skipTest("needs root for a PID namespace");
    const servers = await startPair(t);
    const tier = await startCluster(t, yamlOf(servers, AUTO), false);
    const file = join(tier.folder, "agent.yaml");
    await writeFile(
      file,
      `agent: {id: a1, state_dir: agent, coordinators: ["${tier.coordinator.grpcAddress}"], dns: false, http: false}`,
    );
    const startAgent = (wrapper: readonly string[]) => {
      const agent = runProgram("duck-agent", ["-c", file], process.env, wrapper);
      atEnd(t, () => agent.kill());
      return agent;
    };
    const isolated = startAgent([needCommand("unshare"), "--pid", "--mount-proc", "--kill-child"]);
    const finding = /^The agent cannot see the Redis process/;

    await tier.follow(finding, (hint) => {
      const [key, value] = partsOf(hint, /lower failover_policy\.(\w+) to (\w+)$/);
      return tier.apply(yamlOf(servers, `${AUTO}, failover_policy: {${key}: ${value}}`));
    });
    await tier.shows(/whether it is busy or hung$/);
    await tier.apply(yamlOf(servers, AUTO));
    await tier.follow(finding, async (hint) => {
      assert.match(hint, /^Run the agent in the PID namespace of Redis/);
      await isolated.kill();
      startAgent([]);
    });

    await tier.shows(/^Agents can distinguish/);
  });

  test("a single node gets a replica, which is then excluded, stopped and listed twice", async (t) => {
    const primary = await start(t);
    await send(primary, "SET", "kept", "1");
    const tier = await startCluster(t, yamlOf([primary], AUTO));
    const replica = await start(t);
    const restart = () => start(t, replicaOf(primary), { port: replica.port });

    await followHint(tier, /is the only node/, { fill: { ADDR: replica.addr } });
    await problemClears(tier);
    await untilLinked(replica);

    await send(replica, "CONFIG", "SET", "replica-priority", "0");
    await tier.follow(/^No eligible replica.*has replica-priority 0/, (hint) =>
      sendAll([replica], `CONFIG SET ${partsOf(hint, /^Set `(.*)`/).join("")}`),
    );

    await replica.stop();
    const { hint: forConnection } = await tier.shows(/^Cannot inspect/);
    await tier.follow(/^No eligible replica.*does not respond/, async (hint) => {
      assert.match(hint, /^Start the replica/);
      assert.match(forConnection, /^Start Redis on that node/);
      for (const each of [hint, forConnection]) assert.ok((await runHint(tier, each)).includes(replica.addr));
      await restart();
    });
    await tier.shows(/^Every node responds/);

    await succeed(tier, "nodes", "add", "cache", `localhost:${replica.port}`);
    await tier.follow(/are the same Redis server/, (hint) => {
      assert.match(hint, /^Keep one of these addresses, and remove the others/);
      return succeed(tier, "nodes", "remove", "cache", `localhost:${replica.port}`);
    });
    await problemClears(tier);
    assert.equal(await send(replica, "GET", "kept"), "1");
  });

  test("servers that start as the hint says are fenced, and a cluster without a primary gets one", async (t) => {
    const { items } = await check(await startPair(t));
    const [replicaof = ""] = partsOf(
      only(items, "start-fenced").hint,
      /start redis-server with --replicaof (\S+ \d+)/,
    );
    const fenced = [await start(t, { replicaof }), await start(t, { replicaof })];
    await assert.rejects(send(fenced[0], "SET", "key", "1"), /READONLY/);
    const port = await freePort();
    const tier = await startCluster(
      t,
      yamlOf([...fenced, { addr: `127.0.0.1:${port}` }], `${AUTO}, failover_policy: {bootstrap_expect: 3}`),
    );

    await tier.follow(/^The cluster has no primary/, async (hint) => {
      assert.match(hint, /^Start the servers that are down/);
      await runHint(tier, hint);
      await start(t, { replicaof }, { port });
    });

    await problemClears(tier);
  });

  test("wait_replicas is lowered, or the cluster gets the server that it needs", async (t) => {
    const tier = await startWithAdded(t, await startPair(t), waitFor(2));
    const finding = /^wait_replicas is 2, which needs 3 servers/;

    await tier.follow(finding, (hint) => {
      assert.match(hint, /^Lower wait_replicas/);
      return tier.apply(yamlOf([], waitFor(1)));
    });
    await tier.apply(yamlOf([], waitFor(2)));
    await tier.follow(finding, async (hint) =>
      runHint(tier, hint, { fill: { ADDR: (await start(t)).addr } }),
    );

    await problemClears(tier);
  });

  test("with wait_replicas, a missing node returns or is removed, and a replica that is no node leaves", async (t) => {
    const servers = await startPair(t);
    const [primary] = servers;
    let third = await start(t, replicaOf(primary));
    const tier = await startWithAdded(t, servers, waitFor(1));
    const wouldWait = /^If the primary were lost now, failover would wait/;
    const bringBack = async (hint: string): Promise<void> => {
      assert.match(hint, /^Bring back each missing node/);
      third = await start(t, replicaOf(primary), { port: third.port });
    };

    await tier.follow(wouldWait, (hint) => {
      assert.match(hint, /A replica that is not a node must stop replicating, or be added/);
      return succeed(tier, "nodes", "add", "cache", third.addr);
    });
    await third.stop();
    await tier.follow(wouldWait, bringBack);

    await tier.apply(yamlOf([], waitFor(2)));
    await tier.shows(/^Failover keeps every write that WAIT 2/);
    await third.stop();
    await tier.follow(/^WAIT 2 confirms no write now/, async (hint) => {
      assert.match(hint, /^Start or repair the replicas/);
      assert.ok((await runHint(tier, hint)).includes(third.addr));
      third = await start(t, replicaOf(primary), { port: third.port });
    });

    const fourth = await start(t, replicaOf(primary));
    await succeed(tier, "nodes", "add", "cache", fourth.addr);
    await tier.shows(/if any 2 servers are lost/);
    await third.stop();
    const { hint: forReplica } = await tier.shows(/^Not eligible for promotion/);
    assert.match(forReplica, /^Start the replica/);
    await tier.follow(/Otherwise it waits, because/, bringBack);
    await tier.shows(/^Replicas eligible for promotion: 3 of 3/);

    await tier.apply(yamlOf([], waitFor(1)));
    await third.stop();
    await tier.follow(wouldWait, (hint) => runHint(tier, hint, { fill: { ADDR: third.addr } }));
    const stranger = await start(t, replicaOf(primary));
    await tier.follow(wouldWait, () => send(stranger, "REPLICAOF", "NO", "ONE"));
    await problemClears(tier);
  });

  test("a failover that waits for confirmed writes continues when the missing server returns", async (t) => {
    const [primary, replica] = await startPair(t);
    const third = await start(t, replicaOf(primary));
    const tier = await startCluster(t, yamlOf([primary, replica, third], waitFor(1)));
    await tier.shows(/^Failover keeps every write that WAIT 1/);
    await tier.shows(/^An agent runs on the host of every node/);
    await third.kill("SIGSTOP");
    await primary.stop();

    await tier.follow(/^Failover waits for/, (hint) => {
      assert.match(hint, new RegExp(`^Bring back .*${third.addr}`));
      return third.kill("SIGCONT").then(() => start(t, { replicaof: "127.0.0.1 0" }, { port: primary.port }));
    });

    await problemClears(tier);
    assert.equal(await send(replica, "GET", "kept"), "1");
  });

  for (const [failover, rules, finding] of [
    ["auto", "", /^The Sentinel at \S+ still manages/],
    ["manual", "", /^The Sentinel at \S+ manages/],
    ["auto", " -subscribe", /^A Sentinel still manages/],
  ] as const)
    test(`a Sentinel is adopted from a cluster with failover: ${failover}${rules}`, async (t) => {
      const servers = await startPair(t, { user: `duck on >secret ~* &* +@all${rules}` });
      const { port } = await startSentinel(t, servers[0]);
      const tier = await startCluster(t, yamlOf(servers, `failover: ${failover}`, DUCK));
      const saved = join(tier.folder, "sentinels.json");
      const duckctl = (...args: readonly string[]) =>
        tier.duckctl(...args, "--save", saved, "--without-endpoint");
      await tier.shows(/^Replicas eligible/);

      await tier.follow(finding, (hint) =>
        runHint({ duckctl }, hint, { fill: { SENTINEL: `127.0.0.1:${port}` } }),
      );

      await problemClears(tier);
    });

  test("failover is left to a Sentinel, which stops, starts and stops for good", async (t) => {
    const servers = await startPair(t);
    let sentinel = await startSentinel(t, servers[0]);
    const tier = await startCluster(t, yamlOf(servers, AUTO));
    const setMode = (hint: string) =>
      tier.apply(yamlOf(servers, partsOf(hint, /`(failover: \w+)`/).join("")));
    const absent = /^No Sentinel monitors these servers/;

    await tier.follow(/still manages these servers/, setMode);
    await sentinel.kill();
    await tier.follow(absent, async (hint) => {
      assert.match(hint, /^Check that the Sentinels run/);
      sentinel = await startSentinel(t, servers[0]);
    });
    await sentinel.kill();
    await tier.follow(absent, setMode);

    await problemClears(tier);
  });

  test("Redis Cluster mode leaves the status with failover: off", async (t) => {
    const server = await start(t, { "cluster-enabled": "yes", "cluster-port": String(await freePort()) });
    await send(server, "CLUSTER", "ADDSLOTSRANGE", "0", "16383");
    const tier = await startCluster(t, yamlOf([server], AUTO));

    const { hint } = await problemAppears(tier, /Redis Cluster mode is enabled/);
    await tier.apply(yamlOf([server], partsOf(hint, /^Set `(.*)`/).join("")));

    await problemClears(tier);
    assert.match((await tier.shows(/^Redis Cluster mode is enabled/)).hint, /^Keep `failover: off`/);
  });

  test("a cluster of another type leads to the list of Redis clusters", async (t) => {
    const yaml = yamlOf(await startPair(t), "").replace("{cache:", "{web: {type: http}, cache:");
    const tier = await startCluster(t, yaml, false);
    let cluster = "web";

    await followFinding(
      () => checklistOf(tier, cluster)(),
      /only Redis clusters fail over/,
      async (hint) => {
        [cluster = ""] = partsOf(await runHint(tier, hint), /^(\S+) +redis /m);
      },
    );
  });

  for (const [when, failover] of [
    ["in a switchover", "manual"],
    ["before clusterduck was set up", "off"],
  ] as const)
    test(`CONFIG REWRITE that failed ${when} is repeated`, async (t) => {
      const configFile = join(await temporaryFolder(t), "etc", "redis.conf");
      await mkdir(dirname(configFile));
      await writeFile(configFile, "");
      const primary = await start(t);
      const replica = await start(t, replicaOf(primary), { configFile });
      // File permissions would not stop root.
      await rename(dirname(configFile), `${dirname(configFile)}-moved`);
      const tier = await startCluster(t, yamlOf([primary, replica], `failover: ${failover}`), false);
      if (failover === "off") await assert.rejects(send(replica, "CONFIG", "REWRITE"));
      else await tier.eventually(["nodes", "promote", "cache", replica.addr], ({ code }) => code === 0);

      await tier.follow(
        failover === "off" ? /^CONFIG REWRITE failed on \S+ a / : /^CONFIG REWRITE failed .*No such file/,
        async (hint) => {
          const [file = "", command] = partsOf(hint, /write to (\S+) and its directory, then run (.*)/);
          await rename(`${dirname(file)}-moved`, dirname(file));
          await sendAll([replica], command);
        },
      );

      assert.equal(/^replicaof/m.test(await readFile(configFile, "utf8")), failover === "off");
    });
});

function startSentinel(t: TestContext, { port }: RedisServer) {
  return startRealSentinel(t, [`sentinel monitor cache 127.0.0.1 ${port} 1`]);
}
