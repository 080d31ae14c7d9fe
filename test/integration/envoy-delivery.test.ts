/** Real Envoys that fetch their configuration from real coordinators over xDS. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { copyFile, readFile, rename, writeFile } from "node:fs/promises";
import { createServer as createHttpServer, type IncomingMessage } from "node:http";
import { createServer as createHttpsServer, request } from "node:https";
import { createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import type { TLSSocket } from "node:tls";
import { Redis } from "ioredis";

import { createGrpcClient } from "../../common/grpc/client.js";
import { AggregatedDiscoveryService } from "../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startCoordinatorTier, USES_ETCD_STORE } from "../support/coordinator-tier.js";
import { startEnvoy } from "../support/envoy.js";
import type { EnvoyServer } from "../support/envoy.js";
import { freePort } from "../support/free-port.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";

longTest("an Envoy with a certificate keeps getting updates after its coordinator is killed", async (t) => {
  const authority = await createTlsTier();
  t.after(() => authority.remove());
  const [first, second] = await startWebServers(t);
  const port = await freePort();
  const tier = await startCoordinatorTier(t, { tls: authority, yaml: webYaml([first, second], port) });
  const duckctl = (...args: readonly string[]): Promise<string> => succeed(tier, ...args);
  await tier.settled();
  await duckctl("wait", "nodes", "web", "--timeout", "1m");
  const folder = await temporaryFolder(t, "duck-envoy-");
  const files = await authority.issue("balancer", "edge");
  await copyFile(files.ca, join(folder, "ca.crt"));
  await copyFile(files.cert, join(folder, "balancer-edge.crt"));
  await copyFile(files.key, join(folder, "balancer-edge.key"));
  const file = join(folder, "envoy.yaml");
  await writeFile(file, await duckctl("balancers", "bootstrap", "edge", "--id", "e1", "--tls", folder));
  const envoy = await startEnvoy({ file });
  atEnd(t, () => envoy.stop());
  await duckctl("wait", "balancers", "edge", "--timeout", "1m");
  assert.equal(await get(port), 200, envoy.output());

  const isServing = ({ events }: { readonly events: readonly { readonly event: string }[] }): boolean =>
    events.some(({ event }) => event === "envoy.connected");
  const serving = tier.members.find((member) => isServing(member.program()));
  assert.ok(serving !== undefined);
  await serving.program().kill();
  await duckctl("nodes", "drain", "web", first.addr, "--yes", "--timeout", "1m");

  await until(async () => await getsNoTraffic(port, first), `no more requests at ${first.addr}`);
  await until(
    async () => /^edge +envoy +e1 +in sync /m.test((await tier.duckctl("balancers", "list")).out),
    "another coordinator reports Envoy as in sync",
  );

  const tls = await authority.open(await authority.issue("balancer", "other"), "balancer");
  atEnd(t, () => tls.close());
  const other = tier.members.find((each) => each !== serving);
  const stranger = createGrpcClient(AggregatedDiscoveryService, other?.grpc ?? "", { tls });
  atEnd(t, () => stranger.close());
  const call = stranger.call.deltaAggregatedResources(only({ node: { id: "x1", cluster: "edge" } }));
  await assert.rejects(async () => {
    for await (const _ of call) assert.fail("it got something");
  }, /certificate is for load balancer "other", but Envoy "x1" requested "edge"/);
});

// With etcd, one coordinator is enough for a leader.
if (!USES_ETCD_STORE)
  longTest(
    "without a quorum, a starting Envoy gets the last change, and a running one nothing older",
    async (t) => {
      const [first, second] = await startWebServers(t);
      const port = await freePort();
      const tier = await startCoordinatorTier(t, { yaml: webYaml([first, second], port) });
      await tier.settled();
      await succeed(tier, "wait", "nodes", "web", "--timeout", "1m");
      const file = join(tier.folder, "envoy.yaml");
      const bootstrap = await succeed(tier, "balancers", "bootstrap", "edge", "--id", "e1");
      const [stale, current] = [tier.of("c1"), tier.of("c2")];
      await stale.program().kill();
      await succeed(tier, "nodes", "drain", "web", first.addr, "--yes", "--timeout", "1m");
      await succeed(tier, "nodes", "list", "web");
      await tier.of("c3").program().kill();
      await until(
        async () => (await tier.ask("c2", "config", "show")).err.includes("No leader"),
        "no quorum",
      );
      await current.program().kill();

      for (const form of ["DELTA_GRPC", "GRPC"]) {
        await current.start();
        await writeFile(file, bootstrap.replace("DELTA_GRPC", form));
        const envoy = await startEnvoy({ file });
        atEnd(t, () => envoy.stop());
        await until(async () => (await get(port).catch(() => 0)) === 200, envoy.output);
        assert.ok(await getsNoTraffic(port, first), form);
        await current.program().event(({ event }) => event === "envoy.disconnected");

        await current.program().kill();
        await stale.start();
        await stale.program().event(({ event }) => event === "envoy.refused");
        await delay(2_500);
        assert.ok(await getsNoTraffic(port, first), form);
        await Promise.all([stale.program().kill(), envoy.stop()]);
      }
    },
  );

longTest("the status names a node that an Envoy skips, but not one that leastconn finds busy", async (t) => {
  let failsEnvoy = true;
  const [good] = await startWebServers(t);
  const [port, skippedPort, busyPort] = [await freePort(), await freePort(), await freePort()];
  for (const nodePort of [skippedPort, busyPort]) {
    const node = createHttpServer(({ url, headers }, response) => {
      const isFailing = nodePort === skippedPort && failsEnvoy && headers["user-agent"] === "Envoy/HC";
      response.writeHead(isFailing ? 503 : 200).write(".");
      if (nodePort !== busyPort || url === "/health") response.end();
    });
    await once(node.listen(nodePort, "127.0.0.1"), "listening");
    atEnd(t, () => void node.close().closeAllConnections());
  }
  const nodes = [good, { addr: `127.0.0.1:${skippedPort}` }, { addr: `127.0.0.1:${busyPort}` }];
  const { tier } = await startWithEnvoy(
    t,
    webYaml(nodes, port).replace("slow_start", "algorithm: leastconn, slow_start"),
  );
  const open: Response[] = [];
  const statusAfterTraffic = async (): Promise<string> => {
    for (let count = 0; count < 3; count++) open.push(await fetch(`http://127.0.0.1:${port}/`));
    const { out } = await tier.duckctl("status");
    assert.doesNotMatch(out, new RegExp(`skips .*:${busyPort}`));
    return out;
  };

  await until(
    async () => new RegExp(`e1.* skips .*:${skippedPort}`).test(await statusAfterTraffic()),
    "the report",
  );
  failsEnvoy = false;
  await until(async () => !(await statusAfterTraffic()).includes("The proxy skips"), "the recovery");
});

test("an Envoy that uses state-of-the-world xDS is also served", async (t) => {
  const [first, second] = await startWebServers(t);
  const port = await freePort();
  const { tier } = await startWithEnvoy(t, webYaml([first, second], port), (text) =>
    text.replace("DELTA_GRPC", "GRPC"),
  );
  assert.equal(await get(port), 200);

  await succeed(tier, "nodes", "drain", "web", first.addr, "--yes");
  await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");

  assert.ok(await getsNoTraffic(port, first));
  await succeed(tier, "nodes", "remove", "web", first.addr, "--yes");
  await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
  assert.equal(await get(port), 200);
});

longTest("an Envoy that connects before the first check result is pending until it listens", async (t) => {
  const [nodePort, port] = [await freePort(), await freePort()];
  const gate = new EventEmitter();
  const opened = once(gate, "open");
  const node = createHttpServer((_, response) => void opened.then(() => response.end()));
  await once(node.listen(nodePort, "127.0.0.1"), "listening");
  atEnd(t, () => void node.close().closeAllConnections());
  const yaml = webYaml([{ addr: `127.0.0.1:${nodePort}` }], port).replace("timeout: 5s", "timeout: 1m");
  const { tier } = await startWithEnvoy(t, yaml, undefined, "(pending|in sync)");

  const early = await tier.duckctl("wait", "balancers", "edge", "--timeout", "1s");
  assert.equal(early.code, 5, early.err);
  assert.match(early.err, /edge at e1 is pending: Waiting for the first health check results of web/);
  await assert.rejects(get(port));

  gate.emit("open");
  await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
  assert.equal(await get(port), 200);
});

for (const form of ["DELTA_GRPC", "GRPC"]) {
  longTest(
    `requests do not stall when clusters are removed, added back, or changed with the same nodes (${form})`,
    async (t) => {
      const [first, second] = await startWebServers(t);
      const ports = { web: await freePort(), shop: await freePort() };
      const nodes = { web: first.addr, shop: second.addr };
      const yamlOf = (names: readonly (keyof typeof ports)[], algorithm = "roundrobin"): string => {
        const clusters = names.map(
          (name) => `${name}: {type: http, pass_without_checks: true, nodes: ["${nodes[name]}"]}`,
        );
        const frontends = names.map((name) => `${name}: {bind: "127.0.0.1:${ports[name]}"}`);
        return `clusters: {${clusters.join(", ")}}
balancers: {edge: {type: envoy, algorithm: ${algorithm}, clusters: [${names.join(", ")}], frontends: {${frontends.join(", ")}}}}
`;
      };
      const { tier, envoy } = await startWithEnvoy(t, yamlOf(["web", "shop"]), (text) =>
        text.replace("DELTA_GRPC", form),
      );
      const file = join(tier.folder, "next.yaml");
      const apply = async (...wanted: Parameters<typeof yamlOf>): Promise<void> => {
        await writeFile(file, yamlOf(...wanted));
        await succeed(tier, "config", "apply", file, "--yes");
        await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
      };
      assert.deepEqual([await get(ports.web), await get(ports.shop)], [200, 200]);

      await apply(["web"]);
      await until(
        async () => (await get(ports.shop).catch(() => 0)) !== 200,
        "the removed cluster's port stops serving",
      );
      await apply(["web", "shop"]);
      await until(async () => (await get(ports.shop).catch(() => 0)) === 200, "answers again");
      await apply(["web", "shop"], "leastconn");
      assert.equal(await get(ports.web), 200);
      // Envoy logs this after waiting 15 seconds for a cluster whose endpoints do not arrive.
      assert.doesNotMatch(envoy.output(), /initial fetch timed out/);
    },
  );
}

longTest(
  "a configuration that Envoy rejects is reported, and a corrected one clears the error",
  async (t) => {
    const [first, second] = await startWebServers(t);
    const occupant = createServer().listen(0, "127.0.0.1");
    await once(occupant, "listening");
    atEnd(t, () => occupant.close());
    const { port: taken } = occupant.address() as { readonly port: number };
    const { tier } = await startWithEnvoy(t, webYaml([first, second], taken), (text) => text, "failed");

    const { out } = await tier.duckctl("balancers", "get", "edge");
    assert.match(out, new RegExp(`Envoy rejected its listeners: .*${taken}.*[Aa]ddress already in use`));

    const port = await freePort();
    const file = join(tier.folder, "next.yaml");
    await writeFile(file, webYaml([first, second], port));
    await succeed(tier, "config", "apply", file, "--yes");
    await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
    assert.equal(await get(port), 200);
  },
);

longTest("a missing certificate file stays an error across reloads, until the file exists", async (t) => {
  const authority = await createTlsTier();
  t.after(() => authority.remove());
  const site = join(await temporaryFolder(t, "duck-envoy-"), "site.pem");
  const [server] = await startWebServers(t);
  const port = await freePort();
  const yaml = webYaml([server], port).replace(`:${port}"`, `:${port} ssl crt ${site}"`);
  const { tier } = await startWithEnvoy(t, yaml, (text) => text, "failed");
  for (let time = 0; time < 3; time++) {
    assert.equal((await tier.duckctl("balancers", "reload", "edge", "--timeout", "1m")).code, 1);
    await assert.rejects(certificatesAt(port));
    const listed = await until(async () => {
      const { out } = await tier.duckctl("balancers", "list", "edge");
      return !out.includes(" pending ") && out;
    }, "Envoy's response to the reload");
    assert.match(listed, / failed .*Envoy rejected its secrets/);
  }

  const { cert, key } = await authority.issue("member", "site");
  await writeFile(site, (await readFile(cert, "utf8")) + (await readFile(key, "utf8")));
  await succeed(tier, "balancers", "reload", "edge");
  await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
  assert.notEqual((await certificatesAt(port)).shown, "");
});

longTest(
  "Envoy presents a renewed certificate to clients and nodes after its file is replaced by a rename",
  async (t) => {
    const authority = await createTlsTier();
    t.after(() => authority.remove());
    const folder = await temporaryFolder(t, "duck-envoy-");
    const site = join(folder, "site.pem");
    const renew = async (): Promise<string> => {
      const { cert, key } = await authority.issue("member", "site");
      const pem = await readFile(cert, "utf8");
      await writeFile(`${site}.new`, pem + (await readFile(key, "utf8")));
      await rename(`${site}.new`, site);
      return new X509Certificate(pem).serialNumber;
    };
    const first = await renew();
    const own = await authority.issue("member", "node");
    const node = createHttpsServer(
      {
        cert: await readFile(own.cert),
        key: await readFile(own.key),
        requestCert: true,
        rejectUnauthorized: false,
      },
      ({ socket }, response) => {
        // Force a new connection for each request, so that it shows Envoy's current certificate.
        response.setHeader("connection", "close");
        response.end((socket as TLSSocket).getPeerCertificate().serialNumber);
      },
    ).listen(0, "127.0.0.1");
    await once(node, "listening");
    atEnd(t, () => node.close());
    const { port: nodePort } = node.address() as { readonly port: number };
    const port = await freePort();
    await startWithEnvoy(
      t,
      `
clusters:
  web:
    type: http
    nodes: [{addr: "127.0.0.1:${nodePort}", ssl: true, verify: none, crt: ${site}}]
    pass_without_checks: true
    balancers: [{type: envoy, name: edge, bind: "127.0.0.1:${port} ssl crt ${site}"}]
`,
    );
    assert.deepEqual(await certificatesAt(port), { shown: first, toNode: first });

    const second = await renew();

    await until(async () => {
      const { shown, toNode } = await certificatesAt(port);
      return shown === second && toNode === second;
    }, "the new certificate");
  },
);

longTest("Envoy receives a thousand clusters, and a stopped Envoy is reported as unreachable", async (t) => {
  const [server] = await startWebServers(t);
  const port = await freePort();
  const names = Array.from({ length: 1_000 }, (_, number) => `c${number}`);
  const clusters = names.map(
    (name) => `  ${name}: {type: http, nodes: ["${server.addr}"], pass_without_checks: true}`,
  );
  const { tier, envoy } = await startWithEnvoy(
    t,
    `clusters:\n${clusters.join("\n")}\nbalancers: {edge: {type: envoy, clusters: [${names.join(", ")}], frontends: {c999: {bind: "127.0.0.1:${port}"}}}}\n`,
  );

  assert.equal(await get(port), 200);

  await envoy.stop();
  await tier.eventually(["balancers", "list", "edge"], ({ out }) => / e1 +unreachable /.test(out));
});

test("Envoy routes Redis connections to a primary, or shards keys across the nodes", async (t) => {
  const servers = await Promise.all([startRedis(), startRedis()]);
  for (const server of servers) atEnd(t, () => server.stop());
  const [tcpPort, shardedPort] = [await freePort(), await freePort()];
  const nodes = servers.map(({ port }) => `"127.0.0.1:${port}"`).join(", ");
  const checks = "health_checks: [{type: info, require_role: primary, every: 200ms, timeout: 5s}]";
  const { tier } = await startWithEnvoy(
    t,
    `
clusters: {cache: {type: redis, nodes: [${nodes}], ${checks}}}
balancers:
  edge: {type: envoy, clusters: cache, bind: "127.0.0.1:${tcpPort}"}
  shards: {type: envoy, clusters: cache, bind: "127.0.0.1:${shardedPort}", lb_policy: MAGLEV}
`,
  );
  const file = join(tier.folder, "shards.yaml");
  await writeFile(file, (await tier.duckctl("balancers", "bootstrap", "shards", "--id", "e2")).out);
  const shards = await startEnvoy({ file });
  atEnd(t, () => shards.stop());
  await succeed(tier, "wait", "balancers", "--timeout", "1m");

  const direct = new Redis(tcpPort, "127.0.0.1");
  atEnd(t, () => direct.disconnect());
  assert.match(await direct.info("replication"), /role:master/);
  assert.equal(await direct.select(1), "OK");

  const spread = new Redis(shardedPort, "127.0.0.1", { enableReadyCheck: false });
  atEnd(t, () => spread.disconnect());
  for (let key = 0; key < 100; key++) await spread.set(`key${key}`, key);
  assert.equal(await spread.get("key42"), "42");
  const sizes = await Promise.all(
    servers.map(async ({ port }) => {
      const client = new Redis(port, "127.0.0.1");
      const size = await client.dbsize();
      client.disconnect();
      return size;
    }),
  );
  assert.ok(
    sizes.every((size) => size > 10) && sizes.reduce((sum, size) => sum + size) === 100,
    String(sizes),
  );
  await assert.rejects(spread.select(1), /fault|ERR/i);
});

function webYaml(servers: readonly Pick<WebServer, "addr">[], port: number): string {
  const nodes = servers.map(({ addr }) => `"${addr}"`).join(", ");
  return `
clusters:
  web:
    type: http
    nodes: [${nodes}]
    health_checks: [{type: http, url: /health, every: 200ms, timeout: 5s}]
    balancers: [{type: envoy, name: edge, bind: "127.0.0.1:${port}", slow_start: 0s}]
`;
}

async function startWithEnvoy(
  t: TestContext,
  yaml: string,
  change: (bootstrap: string) => string = (text) => text,
  state = "in sync",
): Promise<{ readonly tier: TestTier; readonly envoy: EnvoyServer }> {
  const tier = await startTestTier({ withAgent: true, yaml });
  atEnd(t, () => tier.stop());
  const file = join(tier.folder, "envoy.yaml");
  await writeFile(file, change((await tier.duckctl("balancers", "bootstrap", "edge", "--id", "e1")).out));
  const envoy = await startEnvoy({ file });
  atEnd(t, () => envoy.stop());
  await tier.eventually(["balancers", "list", "edge"], ({ out }) => new RegExp(` e1 +${state} `).test(out));
  return { tier, envoy };
}

async function startWebServers(t: TestContext): Promise<readonly [WebServer, WebServer]> {
  const servers = [await startWebServer(), await startWebServer()] as const;
  for (const server of servers) atEnd(t, () => server.stop());
  return servers;
}

async function get(port: number): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}/`);
  await response.text();
  return response.status;
}

/** Returns the serial numbers of the certificates that Envoy presents to a new client and to the node. */
async function certificatesAt(port: number): Promise<{ readonly shown: string; readonly toNode: string }> {
  const call = request({ host: "127.0.0.1", port, agent: false, rejectUnauthorized: false }).end();
  const [response] = (await once(call, "response")) as [IncomingMessage];
  const shown = (response.socket as TLSSocket).getPeerCertificate().serialNumber;
  return { shown, toNode: await text(response) };
}

async function getsNoTraffic(port: number, server: WebServer): Promise<boolean> {
  const before = server.requests();
  for (let request = 0; request < 20; request++) assert.equal(await get(port), 200);
  return server.requests() === before;
}

async function* only<Message>(message: Message): AsyncGenerator<Message> {
  yield message;
}
