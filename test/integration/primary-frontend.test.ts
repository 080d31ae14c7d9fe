/** What clients of a frontend with `role: primary` experience when the primary is lost or busy, with real load balancers. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort, freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisServer, RedisServerOptions } from "../support/redis-server.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

/** Longer than any test waits: a change that is subject to one of these timers fails the test. */
const SLOW_TIMERS = "quiet: 10m, quiet_max: 10m, reload_every: 10m";
const CHECK = "health_checks: [{type: info, every: 200ms}]";

for (const kind of ["haproxy", "nginx", "envoy"] as const) {
  longTest(
    `${kind}: clients of a silent primary are disconnected, and no timer delays the new primary`,
    async (t) => {
      const first = await redis(t);
      const second = await replicaOf(t, first);
      const { tier, port } = await serve(t, kind, `nodes: ["${first.addr}", "${second.addr}"], ${CHECK}`);
      const established = await connectTo(t, port, first);

      await first.kill("SIGSTOP");
      await tier.eventually(["nodes", "list", "cache"], ({ out }) => / down /.test(out));
      await client(t, second.port).replicaof("NO", "ONE");

      await until(() => established.status === "end", "the connection to the old primary is closed");
      await connectTo(t, port, second);
    },
  );

  longTest(`${kind}: a primary that pauses for less than down_after keeps its clients`, async (t) => {
    const first = await redis(t);
    const second = await replicaOf(t, first);
    const nodes = `nodes: ["${first.addr}", "${second.addr}"]`;
    const { tier, port } = await serve(
      t,
      kind,
      `failover: auto, failover_policy: {down_after: 2m}, ${nodes}, ${CHECK}`,
    );
    await tier.eventually(["failovers", "list"], ({ out }) => out.includes(first.addr));
    const established = await connectTo(t, port, first);

    await first.kill("SIGSTOP");
    await tier.eventually(["nodes", "list", "cache"], ({ out }) => / (degraded|down) /.test(out));
    const writes = Promise.all([established.incr("old"), client(t, port).incr("new")]);
    await Promise.race([writes, sleep(1_500)]);
    await first.kill("SIGCONT");

    assert.deepEqual(await writes, [1, 1]);
    assert.equal(await established.incr("old"), 2);
  });
}

longTest("envoy: clients of a frozen primary are disconnected after down_after", async (t) => {
  const first = await redis(t);
  const second = await replicaOf(t, first);
  const cluster = `failover: auto, nodes: ["${first.addr}", "${second.addr}"], ${CHECK}`;
  const { tier, port } = await serve(t, "envoy", cluster);
  await tier.eventually(["failovers", "list"], ({ out }) => out.includes(first.addr));
  const established = await connectTo(t, port, first);

  await first.kill("SIGSTOP");

  await until(() => established.status === "end", "the connection to the old primary is closed");
});

longTest("envoy: clients of a lost host are disconnected also when Redis has a password", async (t) => {
  const server = await redis(t, { config: { requirepass: "secret" } });
  const hostPort = await freePort();
  const host = createServer((socket) => {
    const upstream = connect(server.port, "127.0.0.1");
    socket.pipe(upstream).pipe(socket);
    for (const each of [socket, upstream]) each.on("error", () => undefined);
    atEnd(t, () => void socket.destroy());
  });
  await once(host.listen(hostPort, "127.0.0.1"), "listening");
  atEnd(t, () => void host.close());
  const checks = "health_checks: [{type: info, password: secret}]";
  const { port } = await serve(t, "envoy", `nodes: ["127.0.0.1:${hostPort}"], ${checks}`);
  const established = await connectTo(t, port, server, "secret");

  // Like a lost host, it accepts no new connections and does not close the established ones.
  host.close();

  await until(() => established.status === "end", "the connection to the lost host is closed");
});

longTest("a slow script gets its reply through HAProxy, and its server is never down", async (t) => {
  // With default settings Redis is silent for five seconds, then replies -BUSY.
  const first = await redis(t);
  const second = await replicaOf(t, first);
  const cluster = `failover: auto, nodes: ["${first.addr}", "${second.addr}"], ${CHECK}`;
  const { tier, port } = await serve(t, "haproxy", cluster);
  const caller = await connectTo(t, port, first);
  await waitForAgentCheck(tier, first);
  const script = `local began = redis.call("TIME")[1]
    while redis.call("TIME")[1] - began < 7 do end
    return redis.call("INCR", "runs")`;

  const reply = await caller.eval(script, 0);

  assert.equal(reply, 1);
  await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
  const events = await succeed(tier, "events", "-o", "json");
  assert.doesNotMatch(events, /(healthy|degraded) → down/);
  await connectTo(t, port, first);
});

// The script never ends, because an overloaded agent extends its timeouts and can miss a script of fixed length.
longTest("a primary that runs a slow script is degraded as busy", async (t) => {
  const first = await redis(t, { config: { "busy-reply-threshold": "600000" } });
  const second = await replicaOf(t, first);
  const cluster = `failover: auto, failover_policy: {busy_timeout: 2m}, nodes: ["${first.addr}", "${second.addr}"], ${CHECK}`;
  const tier = await startTestTier({ withAgent: true, yaml: `clusters: {cache: {type: redis, ${cluster}}}` });
  atEnd(t, () => tier.stop());
  await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
  await waitForAgentCheck(tier, first);

  void client(t, first.port)
    .eval("while true do end", 0)
    .catch(() => undefined);

  const { out } = await tier.eventually(["events", "-o", "json"], (result) => /→ degraded/.test(result.out));
  assert.match(out, /info: busy \(timed out while the Redis process was running/);
  assert.doesNotMatch(out, /(healthy|degraded) → down/);
});

longTest("a server that stays busy beyond busy_timeout is down", async (t) => {
  const server = await redis(t, { config: { "busy-reply-threshold": "600000" } });
  const cluster = `nodes: ["${server.addr}"], failover_policy: {busy_timeout: 2s}, ${CHECK}`;
  const tier = await startTestTier({ withAgent: true, yaml: `clusters: {cache: {type: redis, ${cluster}}}` });
  atEnd(t, () => tier.stop());
  await waitForAgentCheck(tier, server);

  void client(t, server.port)
    .eval("while true do end", 0)
    .catch(() => undefined);

  const { out } = await tier.eventually(["nodes", "list", "cache"], (result) => / down /.test(result.out));
  assert.match(out, /busy/);
});

/** The balancer also serves another cluster, so it always has some node in rotation. */
async function serve(
  t: TestContext,
  kind: "haproxy" | "nginx" | "envoy",
  cluster: string,
): Promise<{ readonly tier: TestTier; readonly port: number }> {
  const other = await redis(t);
  const [port = 0, otherPort = 0] = await freePorts(2);
  needProgram(kind);
  const { balancer, file, start } = SERVED_PROXIES[kind];
  const frontends = `cache: {bind: "127.0.0.1:${port}", role: primary}, other: {bind: "127.0.0.1:${otherPort}", role: primary}`;
  const target = file === "" ? "" : `${file}, ${SLOW_TIMERS}, `;
  const tier = await startTestTier({
    withAgent: true,
    yaml: `
clusters:
  cache: {type: redis, ${cluster}}
  other: {type: redis, nodes: ["${other.addr}"], health_checks: [{type: info, timeout: 10s}]}
balancers:
  edge: {${balancer}, ${target}clusters: [cache, other], frontends: {${frontends}}}
`,
  });
  atEnd(t, () => tier.stop());
  await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
  if (kind !== "envoy") await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
  const proxy = await start(tier);
  atEnd(t, () => proxy.stop());
  // The reload that failed before the load balancer ran counts for `reload_every`, until the coordinator restarts.
  if (kind !== "envoy") await tier.restart();
  await succeed(tier, "wait", "balancers", "--timeout", "1m");
  return { tier, port };
}

/** Resolves to a connection through the load balancer, once that routes to the given server. */
function connectTo(t: TestContext, port: number, server: RedisServer, password?: string): Promise<Redis> {
  return until(async () => {
    const connection = client(t, port, password);
    const late = setTimeout(() => connection.stream.destroy(), 2_000);
    const info = await connection.info("server").catch(() => "");
    clearTimeout(late);
    if (info.includes(`tcp_port:${server.port}\r`)) return connection;
    connection.disconnect();
    return null;
  }, `the frontend routes to ${server.addr}`);
}

/** Creates a client that never reconnects. */
function client(t: TestContext, port: number, password?: string): Redis {
  const connection = new Redis({ host: "127.0.0.1", port, password, retryStrategy: () => null });
  atEnd(t, () => connection.disconnect());
  return connection.on("error", () => undefined);
}

async function redis(t: TestContext, options: RedisServerOptions = {}): Promise<RedisServer> {
  const server = await startRedis(options);
  atEnd(t, () => server.stop());
  return server;
}

/** Resolves when the first sync is complete. */
async function replicaOf(t: TestContext, primary: RedisServer): Promise<RedisServer> {
  const replica = await redis(t, { config: { replicaof: `127.0.0.1 ${primary.port}` } });
  const replicaClient = client(t, replica.port);
  await until(
    async () => (await replicaClient.info("replication")).includes("link_status:up"),
    "the replica is in sync",
  );
  return replica;
}

/** The agent finds the Redis process in its first check. */
async function waitForAgentCheck(tier: TestTier, server: RedisServer): Promise<void> {
  await tier.eventually(["explain", "cache", server.addr], ({ out }) =>
    /^ +agent a1: info passed/m.test(out),
  );
}
