/** Drains a host for maintenance and undrains it, with a real HAProxy and a real Redis on it. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRedis } from "../support/redis-server.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

longTest(
  "a host is drained after its primary has switched over and its connections have closed, and undrain restores its nodes",
  async (t) => {
    needProgram("haproxy");
    const [here, there] = [await startEcho(t), await startEcho(t)];
    const primary = await startRedis();
    atEnd(t, () => primary.stop());
    const replica = await startRedis({
      config: { replicaof: `127.0.0.1 ${primary.port}` },
    });
    atEnd(t, () => replica.stop());
    const port = await freePort();
    const tier = await startTestTier({
      withAgent: true,
      yaml: `
clusters:
  cache: {type: redis, failover: manual, nodes: ["${primary.addr}"], health_checks: [{type: info, require_role: primary, every: 200ms, timeout: 5s}]}
  echo: {type: tcp, nodes: ["${here}"], health_checks: [{type: tcp, every: 200ms, timeout: 5s}]}
  idle: {type: tcp, pass_without_checks: true, nodes: ["127.0.0.1:1", "10.0.0.9:1"]}
balancers:
  edge: {type: haproxy, clusters: echo, mode: file, path: FOLDER/haproxy.cfg, reload: {master: FOLDER/m.sock}, bind: "127.0.0.1:${port}"}
`,
    });
    atEnd(t, () => tier.stop());
    const drain = ["agents", "drain", "a1"];
    for (const cluster of ["echo", "cache"]) await succeed(tier, "wait", "nodes", cluster, "--timeout", "1m");
    await tier.eventually(["agents", "list"], ({ out }) => /^a1 /m.test(out));
    const refused = await tier.duckctl(...drain);
    assert.equal(refused.code, 6);
    assert.match(refused.err, new RegExp(`cluster "echo" would have no nodes in rotation without ${here}`));
    assert.match(refused.err, new RegExp(`"cache" would have no nodes in rotation without ${primary.addr}`));
    await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
    const haproxy = await SERVED_PROXIES.haproxy.start(tier);
    atEnd(t, () => haproxy.stop());
    await succeed(tier, "wait", "balancers", "--timeout", "1m");
    // Adding the other node reloads HAProxy, which leaves this connection on the old worker process.
    const client = connect(port, "127.0.0.1");
    atEnd(t, () => client.destroy());
    client.write("hello");
    await once(client, "data");
    startOtherAgent(t, tier, [
      `{cluster: cache, addr: "${replica.addr}"}`,
      `{cluster: echo, addr: "${there}"}`,
    ]);
    await tier.eventually(
      ["nodes", "list"],
      ({ out }) =>
        new RegExp(`${replica.addr} +healthy .*replica`).test(out) &&
        new RegExp(`${there} +healthy`).test(out),
    );
    await succeed(tier, "nodes", "disable", "idle", "127.0.0.1:1");
    await succeed(tier, "wait", "balancers", "--timeout", "1m");

    await tier.eventually(["failover", "cache"], ({ err }) =>
      err.endsWith(`try: duckctl nodes promote cache ${replica.addr}\n`),
    );
    const plan = await succeed(tier, ...drain, "--dry-run");
    assert.match(plan, new RegExp(`^cache/${primary.addr}: switches over to a replica first$`, "m"));
    assert.match(plan, /^idle\/127\.0\.0\.1:1: unchanged, already has an override \(disabled\)$/m);
    assert.match(await succeed(tier, "nodes", "list", "echo"), new RegExp(`${here} +healthy +in `));

    let progress = "";
    const drained = runDuckctl(["-s", tier.coordinator.grpcAddress, ...drain, "--reason", "new disk"], {
      err: (text) => void (progress += text),
    });
    // The command polls, so the connection must stay open until the command itself has seen it.
    const isReported = until(
      () => progress.includes(`\necho/${here}: draining, 1 connection open\n`),
      () => `the open connection is reported: ${progress}`,
    );
    await Promise.race([isReported, drained.then(() => assert.fail(`It ended too early: ${progress}`))]);
    const early = await tier.duckctl(...drain, "--within", "1ms");
    assert.match(
      early.err,
      new RegExp(`is still draining after 1ms: .*echo/${here} draining, 1 connection open`),
    );
    client.write("still here");
    await once(client, "data");
    client.destroy();
    const { code, out } = await drained;
    assert.equal(code, 0, progress);
    assert.equal(out, "the host of agent a1 is drained\n");
    assert.match(await succeed(tier, "agents", "list"), /a1 +connected, drained/);
    assert.match(
      await succeed(tier, "failovers", "list"),
      new RegExp(`${primary.addr} +${replica.addr} +done`),
    );

    const back = await succeed(tier, "agents", "undrain", "a1");
    assert.match(back, new RegExp(`^cache/${primary.addr} undrained\necho/${here} undrained\n`));
    assert.match(await succeed(tier, "events", "--type", "agent"), /agent\.drained.*agent\.undrained/s);
    const nodes = await succeed(tier, "nodes", "list");
    assert.match(nodes, new RegExp(`${here} +healthy +in `));
    assert.match(nodes, /127\.0\.0\.1:1 +healthy +out \(disabled\)/);
  },
);

/** Starts an echo server and resolves with its address. */
async function startEcho(t: TestContext): Promise<string> {
  const server = createServer((socket) => socket.on("error", () => undefined).pipe(socket));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  atEnd(t, () => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Simulates the agent of another host, which declares these nodes as its own. */
function startOtherAgent(t: TestContext, tier: TestTier, nodes: readonly string[]): void {
  startTestAgent(t, tier, `agent: {id: a2, nodes: [${nodes.join(", ")}]}`);
}
