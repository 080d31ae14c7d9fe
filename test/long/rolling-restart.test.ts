/** Rolling restarts with three coordinators, an agent, HAProxy and Redis as real processes, under load. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePorts } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { startSteadyLoad } from "../support/steady-load.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

/** Records its node, and waits until the test has restarted that server. */
const SCRIPT = `echo "$CLUSTER $NODE_PORT" >> ran
until rm "done-$NODE_PORT" 2>/dev/null; do [ -e ran ] || exit 1; sleep 0.1; done`;

longTest(
  "HTTP and Redis servers restart under load across a leader change, and a bad release stops",
  async (t) => {
    const [webPort = 0, redisPort = 0, ...ports] = await freePorts(8);
    const [webPorts, redisPorts] = [ports.slice(0, 3), ports.slice(3)];
    const servers = new Map<number, { readonly stop: () => Promise<void> }>();
    const startServer = async (port: number): Promise<void> =>
      void servers.set(port, await (webPorts.includes(port) ? startWebServer(port) : startRedis({ port })));
    atEnd(t, () => Promise.all([...servers.values()].map((server) => server.stop())));
    for (const port of ports) await startServer(port);
    const tier = await startInstallation(t, { webPort, redisPort, webPorts, redisPorts });
    const json = async <Value>(...args: readonly string[]): Promise<Value> =>
      JSON.parse(await succeed(tier, ...args, "-o", "json")) as Value;
    const log = join(tier.folder, "ran");
    const ranIn = (cluster: string): readonly number[] =>
      (existsSync(log) ? readFileSync(log, "utf8") : "")
        .split("\n")
        .flatMap((line) => (line.startsWith(`${cluster} `) ? [Number(line.split(" ")[1])] : []));
    const commandNumber = (cluster: string, at: number): Promise<number> =>
      until(() => ranIn(cluster)[at] ?? null, `command ${at + 1} of ${cluster}`, 180_000);
    const endCommand = (port: number): void => writeFileSync(join(tier.folder, `done-${port}`), "");
    const restartNumber = async (at: number): Promise<void> => {
      const restartIn = async (cluster: string): Promise<void> => {
        const port = await commandNumber(cluster, at);
        await servers.get(port)?.stop();
        await startServer(port);
        endCommand(port);
      };
      await Promise.all([restartIn("web"), restartIn("cache")]);
    };
    const [first] = await json<readonly { to: string }[]>("failovers", "list");
    // Assigning the first Redis roles may open an incident, which would absorb any that the restart opens.
    const earlierIncidents = await eventually("no open incident", async () => {
      const incidents = await json<readonly { state: string }[]>("incidents", "list", "cache");
      return incidents.every(({ state }) => state === "over") && incidents;
    });
    const load = startSteadyLoad(webPort, { pauseMs: 20, timeoutMs: 300_000 });
    atEnd(t, () => load.stop());
    const writer = startWriter(t, redisPort);
    await until(() => writer.acknowledged.length > 0, "the first write");

    // A stalled request must not outlast the drain. The command runs as soon as HAProxy reports no connection.
    const restartWeb = ["clusters", "restart", "web", "--command", "deploy", "--drain-timeout", "10m"];
    const web = tier.duckctl(...restartWeb);
    await succeed(tier, "clusters", "restart", "cache", "--command", "deploy", "--no-wait");
    await restartNumber(0);
    await Promise.all([commandNumber("web", 1), commandNumber("cache", 1)]);
    await (await tier.leader()).program().kill();
    // Without a leader, the primary stays writable only while both replicas are up.
    await eventually("a new leader", async () => (await tier.duckctl("restarts", "list")).code === 0);
    await restartNumber(1);
    await restartNumber(2);
    const { code, out, err } = await web;
    const cache = await succeed(tier, "restarts", "show", "cache", "--wait");
    const writes = writer.acknowledged.length;
    await until(() => writer.acknowledged.length > writes, "a write to the new primary");

    assert.equal(code, 0, err);
    assert.equal(out, "rolling restart of web is completed: 3 of 3 nodes restarted\n");
    assert.equal(cache, "rolling restart of cache is completed: 3 of 3 nodes restarted\n");
    assert.deepEqual(ranIn("web").toSorted(), webPorts.toSorted());
    assert.deepEqual(ranIn("cache").toSorted(), redisPorts.toSorted());
    assert.equal(`127.0.0.1:${ranIn("cache")[2]}`, first?.to);
    assert.deepEqual(await writer.lostWrites(), []);
    assert.deepEqual(await json("incidents", "list", "web"), []);
    assert.deepEqual(await json("incidents", "list", "cache"), earlierIncidents);

    const bad = tier.duckctl(...restartWeb, "--health-timeout", "3s");
    const broken = await commandNumber("web", 3);
    await servers.get(broken)?.stop();
    await eventually("the node is down", async () =>
      (await tier.duckctl("nodes", "list", "web", "--state", "down")).out.includes(`:${broken}`),
    );
    endCommand(broken);
    const stopped = await bad;
    await load.stop();

    assert.equal(stopped.code, 1);
    assert.match(
      stopped.err,
      new RegExp(`is stopped: 127.0.0.1:${broken} failed: 3s after the command, it is down`),
    );
    assert.equal(ranIn("web").length, 4);
    assert.match(await succeed(tier, "status"), /The rolling restart stopped/);
    await eventually(
      "an incident",
      async () => (await json<readonly unknown[]>("incidents", "list", "web")).length > 0,
    );
    assert.deepEqual([...load.fresh.failures, ...load.kept.failures], []);
    t.diagnostic(
      `${load.fresh.requests + load.kept.requests} requests, ${writer.acknowledged.length} writes`,
    );
  },
);

/**
 * Starts the coordinators, one agent and HAProxy, and waits until all nodes serve. The timeouts are long, so that a stall
 * fails no check or request and causes no failover. With `wait: 1ms`, even the briefest incident is recorded.
 */
async function startInstallation(
  t: TestContext,
  ports: { webPort: number; redisPort: number; webPorts: readonly number[]; redisPorts: readonly number[] },
) {
  needProgram("haproxy");
  const tier = await startCoordinatorTier(t, {
    yaml: `
clusters:
  web: {type: http, min_active_nodes: 2, incidents: {wait: 1ms}, health_checks: [{type: http, url: /health, every: 300ms, timeout: 5m}]}
  cache:
    type: redis
    failover: auto
    failover_policy: {down_after: 5m}
    incidents: {wait: 1ms, settle: 1s}
    health_checks: [{type: info, require_role: primary, every: 300ms, timeout: 5m}]
balancers:
  edge:
    type: haproxy
    mode: file
    deliver: agents
    clusters: [web, cache]
    defaults: [timeout connect 5m, timeout http-request 5m, timeout queue 5m]
    frontends: {web: {bind: "127.0.0.1:${ports.webPort}"}, cache: {bind: "127.0.0.1:${ports.redisPort}", role: primary}}
`,
  });
  await tier.settled();
  const { folder } = tier;
  const nodesOf = (cluster: string, all: readonly number[]) =>
    all.map((port) => ({ cluster, addr: `127.0.0.1:${port}` }));
  const agent = {
    id: "a1",
    state_dir: "agent",
    coordinators: tier.members.map(({ grpc }) => grpc),
    dns: false,
    http: false,
    nodes: [...nodesOf("web", ports.webPorts), ...nodesOf("cache", ports.redisPorts)],
    proxies: { edge: { path: join(folder, "haproxy.cfg"), reload: { master: join(folder, "m.sock") } } },
    commands: { deploy: { command: ["sh", "-c", SCRIPT], cwd: folder, timeout: "10m" } },
  };
  writeFileSync(join(folder, "agent.yaml"), JSON.stringify({ agent }));
  const program = runProgram("duck-agent", ["-c", join(folder, "agent.yaml")]);
  atEnd(t, () => program.kill());
  await until(() => existsSync(join(folder, "haproxy.cfg")), "HAProxy's file");
  const haproxy = await startHaproxy({
    files: [join(folder, "haproxy.cfg")],
    masterSocket: join(folder, "m.sock"),
  });
  atEnd(t, () => haproxy.stop());
  await eventually(
    "six healthy nodes",
    async () => (await tier.duckctl("nodes", "list")).out.match(/ healthy /g)?.length === 6,
  );
  await eventually(
    "two replicas",
    async () => (await tier.duckctl("nodes", "list")).out.match(/ healthy .* replica/g)?.length === 2,
  );
  await eventually("a replica in sync", async () =>
    (await tier.duckctl("failovers", "check", "cache")).out.includes("Would promote: 127"),
  );
  await succeed(tier, "wait", "balancers", "--timeout", "1m");
  return {
    ...tier,
    duckctl: (...args: readonly string[]) => tier.duckctl(...args, "--timeout", "2m"),
  };
}

/** Writes numbers through the proxy. A write that fails is not acknowledged, so it may be lost. */
function startWriter(t: TestContext, port: number) {
  const client = new Redis(port, "127.0.0.1", { retryStrategy: () => 50, enableReadyCheck: false });
  client.on("error", () => undefined);
  const acknowledged: string[] = [];
  const stopping = new AbortController();
  const writing = (async () => {
    for (let count = 0; !stopping.signal.aborted; count++) {
      await client.sadd("written", count).then(
        () => acknowledged.push(String(count)),
        // A connection to the former primary rejects every write.
        () => stopping.signal.aborted || client.disconnect(true),
      );
      await delay(5);
    }
  })();
  atEnd(t, () => {
    stopping.abort();
    client.disconnect();
  });
  const lostWrites = async (): Promise<readonly string[]> => {
    stopping.abort();
    await writing;
    const stored = new Set(
      await until(() => client.smembers("written").catch(() => null), "the written keys"),
    );
    return acknowledged.filter((each) => !stored.has(each));
  };
  return { acknowledged, lostWrites };
}
