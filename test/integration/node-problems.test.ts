/** The problems of nodes and Redis clusters, from their appearance, through their hints, to a clean status. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdir, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { commandsIn, followHint, problemAppears, problemClears, runHint } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { needNonLoopbackAddress } from "../support/needs.js";
import { startProblemTier } from "../support/problem-tier.js";
import { runProgram } from "../support/program.js";
import { check, only, send, start } from "../support/readiness.js";
import type { RedisServer } from "../support/redis-server.js";
import { startTestAgent } from "../support/test-agent.js";
import { startWebServer } from "../support/web-server.js";
import { until } from "../support/until.js";

longTest("a node's problem follows its cause, and the hints of a cluster restore its traffic", async (t) => {
  const port = await freePort();
  const addr = `127.0.0.1:${port}`;
  const tier = await startTier(
    t,
    `{web: {type: http, nodes: ["${addr}"], health_checks: [{type: http, every: 100ms, timeout: 5s, rise: 10}]}}`,
  );
  let status = 503;
  const server = createServer((_request, response) => response.writeHead(status).end());
  atEnd(t, () => void server.close().closeAllConnections());

  const refused = await problemAppears(tier, /^node web.*down: .*refused/);
  assert.match(refused.hint, /^Start the server/);
  await once(server.listen(port, "127.0.0.1"), "listening");
  const failing = await problemAppears(tier, /^node web.*down: .*503/);
  assert.doesNotMatch(`${failing.message} ${failing.hint}`, /refused|Start the server/);
  assert.match(await runHint(tier, failing.hint), /is down .*503/);
  assert.match(await succeed(tier, "nodes", "list"), /down .*503/);
  status = 200;
  await problemAppears(tier, /^node web.*down: http: recovering/);
  await problemClears(tier);

  await succeed(tier, "nodes", "disable", "web", addr);
  await followHint(tier, /its only node was set aside/);
  await problemClears(tier);
});

longTest(
  "a Redis server that returns with another password is reported for that, and the hint for split brain keeps both datasets",
  async (t) => {
    const [one, two] = [await start(t), await start(t)];
    const checks = "[{type: info, require_role: primary, every: 100ms, timeout: 5s}]";
    const tier = await startTier(
      t,
      `{cache: {type: redis, nodes: ["${one.addr}", "${two.addr}"], health_checks: ${checks}}}`,
    );
    await Promise.all([send(one, "SET", "one", "1"), send(two, "SET", "two", "1")]);

    await followHint(tier, /Split brain/, { fill: { ADDR: two.addr } });
    assert.equal(await send(two, "GET", "two"), "1");
    await send(two, "REPLICAOF", "127.0.0.1", String(one.port));
    await untilHas(two, "one");
    await succeed(tier, "nodes", "enable", "cache", two.addr);
    await problemClears(tier);

    await two.kill("SIGKILL");
    await problemAppears(tier, /^node cache.*down: .*(refused|exited)/);
    const config = { requirepass: "other", replicaof: `127.0.0.1 ${one.port}` };
    const locked = await start(t, config, { port: two.port });
    const { hint } = await problemAppears(tier, /^node cache.*(down|unknown): .*NOAUTH/);
    assert.match(hint, /credentials/);
    await problemClears(tier, /refused|exited/);
    await locked.kill("SIGKILL");
    await start(t, { replicaof: config.replicaof }, { port: two.port });
    await problemClears(tier);
  },
);

longTest(
  "the hints of a cluster with automatic failover make it ready, and keep the data that they promise to keep",
  async (t) => {
    const [primary, second, outsider] = [await start(t), await start(t), await start(t)];
    const checks = "[{type: info, require_role: primary, every: 100ms, timeout: 5s}]";
    const yaml = (failover: string, policy = "{wait_replicas: 1}", nodes = [primary, second]): string =>
      `{cache: {type: redis, failover: ${failover}, failover_policy: ${policy}, nodes: ${JSON.stringify(nodes.map(({ addr }) => addr))}, health_checks: ${checks}}}`;
    await Promise.all([send(primary, "SET", "ours", "1"), send(outsider, "SET", "theirs", "1")]);
    const tier = await startTier(t, yaml("auto", "{}", [primary]), true);

    await followHint(tier, /is the only node/, { fill: { ADDR: second.addr } });
    await untilHas(second, "ours");
    await problemClears(tier);

    await succeed(tier, "nodes", "add", "cache", outsider.addr);
    await followHint(tier, /joined with 1 key of its own/, { only: /remove/ });
    assert.equal(await send(outsider, "GET", "theirs"), "1");
    await succeed(tier, "nodes", "add", "cache", outsider.addr);
    await followHint(tier, /joined with 1 key of its own/, { only: /resync/ });
    await untilHas(outsider, "ours");
    await problemClears(tier);

    await tier.apply(yaml("auto"));
    await succeed(tier, "nodes", "remove", "cache", outsider.addr);
    await followHint(tier, /replicas that are not nodes/);
    await problemClears(tier);

    await succeed(tier, "nodes", "remove", "cache", outsider.addr);
    await problemAppears(tier, /replicas that are not nodes/);
    await tier.apply(yaml("off"));
    await problemClears(tier);
  },
);

longTest("a drain that waits for a replica is reported until it is cancelled", async (t) => {
  const primary = await start(t);
  const replica = await start(t, { replicaof: `127.0.0.1 ${primary.port}` });
  const tier = await startTier(
    t,
    "{cache: {type: redis, health_checks: [{type: info, every: 100ms, timeout: 5s}]}}",
  );
  for (const [id, { addr }] of Object.entries({ first: primary, second: replica }))
    startTestAgent(t, tier, `agent: {id: ${id}, nodes: [{cluster: cache, addr: "${addr}"}]}`);
  await tier.eventually(
    ["nodes", "list"],
    ({ out }) => out.match(/ healthy .*(primary|replica)/g)?.length === 2,
  );
  await send(replica, "CONFIG", "SET", "replica-priority", "0");

  const { err } = await tier.duckctl("agents", "drain", "first", "--within", "1ms");
  assert.match(err, /is still draining/);

  await followHint(tier, /Cannot drain the host/);
  await problemClears(tier);
});

longTest("the hint to enable the AOF keeps the data across a restart", async (t) => {
  const dir = await temporaryFolder(t);
  const configFile = join(dir, "redis.conf");
  await writeFile(configFile, "");
  const server = await start(t, {}, { dir, configFile });
  await send(server, "SET", "kept", "1");
  const { hint } = only((await check([server])).items, "persistence");

  for (const [, command = ""] of hint.matchAll(/`([^`]+)`/g)) {
    const [name = "", ...args] = command.split(" ");
    await send(server, name, ...args);
  }

  await until(
    async () => /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/.test(await send(server, "INFO")),
    "the AOF is written",
  );
  assert.equal(only((await check([server])).items, "persistence").result, "ok");
  await server.kill("SIGKILL");
  assert.equal(await send(await start(t, {}, { dir, configFile }), "GET", "kept"), "1");
});

longTest(
  "the hints of a cluster without a first primary, or without a successor, lead to a primary",
  async (t) => {
    const [one, two] = [await start(t), await start(t)];
    const absent = `127.0.0.1:${await freePort()}`;
    for (const [key, server] of Object.entries({ one, two })) {
      await send(server, "SET", key, "1");
      await send(server, "REPLICAOF", "127.0.0.1", absent.split(":")[1] ?? "");
    }
    const checks = "[{type: info, require_role: primary, every: 100ms, timeout: 5s}]";
    const tier = await startTier(
      t,
      `{cache: {type: redis, failover: auto, nodes: ["${one.addr}", "${two.addr}"], health_checks: ${checks}}}`,
      true,
    );
    const { hint } = await problemAppears(tier, /No node is a primary/);
    assert.deepEqual(commandsIn(hint), [
      `duckctl nodes add cache ${absent}`,
      "duckctl nodes promote cache ADDR",
    ]);
    for (const server of [one, two]) await send(server, "REPLICAOF", "127.0.0.1", "0");

    await followHint(tier, /started fenced, each with its own data/, {
      only: /promote/,
      fill: { ADDR: two.addr },
    });

    await untilHas(one, "two");
    await problemClears(tier);

    await send(one, "CONFIG", "SET", "replica-priority", "0");
    await problemAppears(tier, /No eligible replica/);
    await two.kill("SIGKILL");
    const blocked = await followHint(tier, /no replica is eligible/, { fill: { ADDR: one.addr } });
    assert.match(blocked.hint, new RegExp(`^Restart ${two.addr}.* Or .* accept its loss`));
    assert.equal(await send(one, "SET", "again", "1"), "OK");
  },
);

longTest("a missing spare is reported until one is added", async (t) => {
  const servers = await Promise.all([startWebServer(), startWebServer(), startWebServer()]);
  atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
  const [first, second, third] = servers;
  const checks = "[{type: http, every: 100ms, timeout: 5s}]";
  const tier = await startTier(
    t,
    `{web: {type: http, min_active_nodes: 2, min_spare_nodes: 1, nodes: ["${first.addr}", "${second.addr}"], health_checks: ${checks}}}`,
  );

  await followHint(tier, /0 of 1 required spare node/, { fill: { ADDRESS: third.addr } });
  await problemClears(tier);
});

longTest("the hints for an empty cluster and a weight of 0 lead to a clean status", async (t) => {
  const [web, api] = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all([web.stop(), api.stop()]));
  const checks = "health_checks: [{type: http, every: 100ms, timeout: 5s}]";
  const port = await freePort();
  const yaml = (weight: number): string => `
clusters:
  web: {type: http, nodes: [{addr: "${web.addr}", weight: ${weight}}], ${checks}}
  api: {type: http, ${checks}}
balancers: {edge: {type: haproxy, mode: file, path: FOLDER/haproxy.cfg, reload: none, clusters: [web, api], frontends: {web: {bind: "127.0.0.1:${port}"}}}}`;
  const tier = await startProblemTier(t, yaml(0));

  await followHint(tier, /^cluster api: The cluster has no nodes/, { fill: { ADDRESS: api.addr } });
  await followHint(tier, /^cluster web: No nodes in rotation.*weight is 0/, {
    after: (output) => {
      assert.match(output, /weight\W+0/);
      return tier.apply(yaml(1));
    },
  });
  await succeed(tier, "wait", "balancers", "--timeout", "1m");
  await problemClears(tier);
});

longTest("a node's warning ends with its cause, and with the only observer that reports it", async (t) => {
  const redis = await start(t);
  const tier = await startTier(
    t,
    "{cache: {type: redis, health_checks: [{type: info, every: 100ms, timeout: 5s}]}}",
  );
  const agent = `agent: {id: host, nodes: [{cluster: cache, addr: "${redis.addr}"}]}`;
  const stopAgent = startTestAgent(t, tier, agent);
  const obstacle = join(redis.dir, "dump.rdb");
  const failSave = async (): Promise<void> => {
    await rm(obstacle, { force: true });
    await mkdir(obstacle);
    await send(redis, "BGSAVE");
  };
  const save = async (): Promise<void> => {
    await rm(obstacle, { recursive: true });
    await send(redis, "SAVE");
  };

  await failSave();
  await followHint(tier, /the last RDB save failed/, { after: save });

  await failSave();
  await problemAppears(tier, /the last RDB save failed/);
  await stopAgent();
  await save();
  await problemClears(tier, /the last RDB save failed/);
  startTestAgent(t, tier, agent);
  await problemClears(tier);
});

longTest("the hint for a flapping node ends the damping, and shows its failures", async (t) => {
  let status = 200;
  const port = await freePort();
  const server = createServer((_request, response) => response.writeHead(status).end());
  await once(server.listen(port, "127.0.0.1"), "listening");
  const steady = await startWebServer();
  atEnd(t, () => steady.stop());
  atEnd(t, () => void server.close().closeAllConnections());
  const checks = "[{type: http, every: 100ms, timeout: 5s, fall: 1, rise: 1}]";
  const tier = await startTier(
    t,
    `{web: {type: http, nodes: ["${steady.addr}", "127.0.0.1:${port}"], health_checks: ${checks}}}`,
    true,
  );
  await succeed(tier, "wait", "nodes", "web", "--timeout", "1m");

  for (let flaps = 0; flaps < 3; flaps++) {
    await problemClears(tier, /^node web/);
    status = 503;
    await problemAppears(tier, /^node web.*down/);
    status = 200;
  }

  const { hint } = await problemAppears(tier, /although it is healthy: it is flapping/);
  assert.match(await succeed(tier, "status"), /All 2 nodes of web are healthy/);
  assert.match(await runHint(tier, hint), /503/);
  assert.equal((await succeed(tier, "nodes", "list")).match(/ healthy +in /g)?.length, 2);
});

longTest("the hints for loopback nodes among several hosts get them checked", async (t) => {
  const shared = await startWebServer(undefined, { host: needNonLoopbackAddress() });
  const [listed, added] = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all([shared.stop(), listed.stop(), added.stop()]));
  // Programs with different host names take 127.0.0.1 for different hosts.
  const rename = `import os from "node:os"; import { syncBuiltinESMExports } from "node:module";
os.hostname = () => "other"; syncBuiltinESMExports();`;
  const renamed = { NODE_OPTIONS: `--import data:text/javascript,${encodeURIComponent(rename)}` };
  const yaml = (addrs: readonly string[]): string =>
    `clusters: {web: {type: http, nodes: ${JSON.stringify(addrs)}, health_checks: [{type: http, every: 100ms, timeout: 5s}]}}`;
  const tier = await startCoordinatorTier(t, {
    size: 2,
    yaml: yaml([listed.addr, `127.0.0.1:${shared.port}`]),
    env: (id) => ({ ...process.env, ...(id === "c2" && renamed) }),
  });
  const uncheckable = ({ addr }: { readonly addr: string }) =>
    new RegExp(`${addr}: The node cannot be checked`);
  const { hint } = await problemAppears(tier, uncheckable(listed));
  await succeed(tier, "nodes", "add", "web", added.addr);
  const file = join(tier.folder, "agent.yaml");
  const coordinators = tier.members.map(({ grpc }) => grpc);
  const nodes = [listed, added].map(({ addr }) => ({ cluster: "web", addr }));
  const settings = { id: "host", state_dir: "agent", coordinators, nodes, dns: false, http: false };
  await writeFile(file, JSON.stringify({ agent: settings }));
  const agent = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agent.kill());
  await agent.event(({ event }) => event === "stream.connected");

  const duckctl = (...args: readonly string[]) =>
    tier.duckctl(...args, ...(args[0] === "status" ? [] : ["--yes"]));
  await followHint({ duckctl }, uncheckable(added));
  assert.match(hint, /declare the node in the agent .* delete it from clusters\.web\.nodes/);
  const other = await problemAppears(tier, uncheckable({ addr: `127.0.0.1:${shared.port}` }));
  assert.match(other.hint, /^Use an address that all hosts can reach/);
  await writeFile(join(tier.folder, "next.yaml"), yaml([shared.addr]));
  await succeed({ duckctl }, "config", "apply", join(tier.folder, "next.yaml"));

  await until(
    async () => (await succeed(tier, "nodes", "list")).match(/ healthy +in /g)?.length === 3,
    "all nodes are healthy",
  );
  await problemClears(tier, /^(node|cluster|agent) /);
});

longTest("a pool names its present obstacle, from a missing agent to a failing command", async (t) => {
  const checks = "health_checks: [{type: tcp, every: 100ms, timeout: 5s}]";
  const tier = await startTier(t, `{web: {type: tcp, ${checks}, min_active_nodes: 1, pool: {start: serve}}}`);
  const [script, port] = [join(tier.folder, "server.cjs"), await freePort()];
  await writeFile(script, "process.exit(3)");
  const serve = { command: [process.execPath, script, "{port}"], ports: `${port}-${port}` };

  assert.match(
    (await problemAppears(tier, /no agent can start a server/)).hint,
    /a command "serve" with ports/,
  );
  startTestAgent(t, tier, JSON.stringify({ agent: { id: "host", commands: { serve } } }));
  assert.match(
    (await problemAppears(tier, /the last attempt failed on agent "host"/)).hint,
    /^Fix the command/,
  );
  // A pool server outlives its agent, so this one exits when the test's folder is removed.
  await writeFile(
    script,
    `require("net").createServer((socket) => socket.destroy()).listen(process.argv[2], "127.0.0.1");
setInterval(() => require("fs").existsSync(__filename) || process.exit(), 100);`,
  );

  await problemClears(tier);
  assert.match(await succeed(tier, "nodes", "list"), / healthy +in /);
});

async function startTier(t: TestContext, clusters: string, withAgent = false) {
  const tier = await startProblemTier(t, `clusters: ${clusters}`, withAgent);
  return { ...tier, apply: (next: string) => tier.apply(`clusters: ${next}`) };
}

async function untilHas(server: RedisServer, key: string): Promise<void> {
  await until(
    async () => (await send(server, "GET", key).catch(() => "")) === "1",
    `${server.addr} has ${key}`,
  );
}
