/**
 * Scenarios that users of other tools have reported, each with its project and issue number, reproduced with real
 * servers. Cases that only involve an unusual response are in `known-false-alarms.test.ts`.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connect } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { join } from "node:path";
import { Redis } from "ioredis";

import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { systemClock } from "../../common/async/clock.js";
import { parseAddress } from "../../common/model/address.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { makeCheck, runOnce, summary } from "../support/check-context.js";
import { succeed } from "../support/duckctl.js";
import { startFakeServer } from "../support/fake-server.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { distinctResponses, bundleOf, fetchText } from "../support/haproxy-fixture.js";
import { haproxyConfig, nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { startNginx } from "../support/nginx.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import { longTest } from "../support/effort.js";

const { signal } = new AbortController();

longTest(
  "Xabaril/AspNetCore.Diagnostics.HealthChecks 732: a node of a Redis Cluster that is down is degraded although it answers PING",
  async (t) => {
    // The default cluster bus port, 10,000 above the client port, is not reserved.
    const config = { "cluster-enabled": "yes", "cluster-port": String(await freePort()) };
    const server = await startRedis({ config });
    atEnd(t, () => server.stop());
    const admin = new Redis(server.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());
    assert.match(String(await admin.get("x").catch(String)), /CLUSTERDOWN/);
    assert.equal(await admin.ping(), "PONG");
    const checks = "health_checks: [{type: info, every: 200ms, timeout: 5s}]";
    const tier = await startTestTier({
      yaml: `clusters: {cache: {type: redis, nodes: ["${server.addr}"], ${checks}}}`,
    });
    atEnd(t, () => tier.stop());

    const { out } = await tier.eventually(["status"], (result) => /CLUSTERDOWN/.test(result.out));
    assert.match(out, /degraded/);
  },
);

longTest(
  "nginx-proxy/docker-gen 629: a proxy sees changes of a file that is bind-mounted into its container",
  { skip: process.getuid?.() === 0 ? false : "to mount a file needs root" },
  async (t) => {
    needProgram("haproxy");
    const folder = await temporaryFolder(t, "duck-re-");
    const [path, mounted] = [join(folder, "haproxy.cfg"), join(folder, "container.cfg")];
    const masterSocket = join(folder, "m.sock");
    const webs = [await startWebServer(), await startWebServer()];
    atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
    const port = await freePort();
    const config = haproxyConfig({ frontends: { web: { bind: [`127.0.0.1:${port}`], options: [] } } });
    const applier = createHaproxyApplier({
      balancer: "front",
      mode: "file",
      stateDir: join(folder, "state"),
      clock: systemClock,
      target: proxyTarget({ path, reload: { kind: "master", socket: masterSocket } }),
    });
    const nodes = webs.map((web) => nodeSlice(web.addr));
    await applier.apply(bundleOf(config, nodes.slice(1)), signal);
    await writeFile(mounted, "");
    execFileSync("mount", ["--bind", path, mounted]);
    atEnd(t, () => execFileSync("umount", [mounted]));
    const haproxy = await startHaproxy({ files: [mounted], masterSocket });
    atEnd(t, () => haproxy.stop());

    const outcome = await applier.apply(bundleOf(config, nodes), signal);

    assert.equal(outcome.error, "");
    assert.equal((await distinctResponses(port, 4)).size, 2);
  },
);

longTest(
  "haproxytech/dataplaneapi 318, 374: a file in HAProxy's configuration folder can use named defaults from another file",
  async (t) => {
    needProgram("haproxy");
    const folder = await temporaryFolder(t, "duck-re-");
    const [parts, masterSocket] = [join(folder, "conf.d"), join(folder, "m.sock")];
    const path = join(parts, "01-web.cfg");
    const webs = [await startWebServer(), await startWebServer()];
    atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
    const port = await freePort();
    await mkdir(parts);
    const timeouts = ["connect", "client", "server"].map((each) => `  timeout ${each} 5s\n`).join("");
    await writeFile(join(parts, "00-haproxy.cfg"), `defaults base\n  mode http\n${timeouts}`);
    const before = `listen web from base\n  bind 127.0.0.1:${port}\n  #<servers>\n`;
    await writeFile(path, `${before}  #</servers>\n`);
    const haproxy = await startHaproxy({ files: [parts], masterSocket });
    atEnd(t, () => haproxy.stop());
    const applier = createHaproxyApplier({
      balancer: "front",
      mode: "marker",
      stateDir: join(folder, "state"),
      clock: systemClock,
      target: proxyTarget({ path, reload: { kind: "master", socket: masterSocket } }),
    });
    const nodes = webs.map((web) => nodeSlice(web.addr));

    const outcome = await applier.apply(bundleOf(haproxyConfig({ mode: "marker" }), nodes), signal);

    assert.equal(outcome.error, "");
    assert.equal((await distinctResponses(port, 4)).size, 2);
    assert.ok((await readFile(path, "utf8")).startsWith(before));
  },
);

longTest(
  "kubernetes/ingress-nginx 1537: a service without servers does not block nginx updates for other services",
  async (t) => {
    needProgram("nginx");
    const webs = [await startWebServer(), await startWebServer()];
    atEnd(t, () => Promise.all(webs.map((web) => web.stop())));
    const [port, other] = [await freePort(), await freePort()];
    const tier = await startTestTier({
      yaml: `
clusters:
  shop: {type: http, nodes: ["127.0.0.1:1"], pass_without_checks: true}
  web: {type: http, nodes: ["${webs[0]?.addr}"], pass_without_checks: true}
balancers:
  front:
    {type: nginx, mode: file, clusters: [shop, web], path: FOLDER/nginx.conf, reload: {pid_file: FOLDER/nginx.pid},
     frontends: {web: {bind: "127.0.0.1:${port}"}, shop: {bind: "127.0.0.1:${other}"}}}
`,
    });
    atEnd(t, () => tier.stop());
    const file = join(tier.folder, "nginx.conf");
    await until(() => existsSync(file), "a file");
    const nginx = await startNginx({ file, pidFile: join(tier.folder, "nginx.pid") });
    atEnd(t, () => nginx.stop());
    assert.equal(await fetchText(port), String(webs[0]?.port));

    await tier.duckctl("nodes", "remove", "shop", "127.0.0.1:1", "--yes");
    await tier.duckctl("nodes", "add", "web", String(webs[1]?.addr));

    await until(
      async () => (await distinctResponses(port, 4)).size === 2,
      "nginx has the new server of the other service",
    );
    await assert.rejects(fetchText(other), /50[0-9]/);
  },
);

for (const { hidden, isPossible } of [
  { hidden: ["SLAVEOF", "CONFIG"], isPossible: true },
  { hidden: ["SLAVEOF", "CONFIG", "REPLICAOF"], isPossible: false },
]) {
  const what = isPossible ? "a replica takes over" : "promotion fails with the reason, and writes continue";
  longTest(`redis/redis 2067: when ${hidden.join(" and ")} are renamed, ${what}`, async (t) => {
    const names = { "rename-command": hidden.map((name) => `${name} hidden-${name}`) };
    const primary = await startRedis({ config: names });
    const replica = await startRedis({
      config: { ...names, replicaof: `127.0.0.1 ${primary.port}` },
    });
    atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
    const nodes = JSON.stringify([primary.addr, replica.addr]);
    const checks = "health_checks: [{type: info, every: 200ms, timeout: 5s}]";
    const tier = await startTestTier({
      yaml: `clusters: {cache: {type: redis, nodes: ${nodes}, ${checks}}}`,
    });
    atEnd(t, () => tier.stop());
    await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");

    const { code, out, err } = await tier.duckctl("nodes", "promote", "cache", replica.addr);

    if (isPossible) assert.match(out, /is now the primary of cache/, err);
    else assert.match(err, /rejected REPLICAOF .*unknown command/, out);
    assert.equal(code === 0, isPossible);
    const writer = new Redis((isPossible ? replica : primary).port, "127.0.0.1");
    atEnd(t, () => writer.disconnect());
    assert.equal(await writer.set("after", "1"), "OK");
  });
}

longTest(
  "telekom/gateway-jumper 131: a hardened Redis that denies INFO and ROLE still passes as primary",
  async (t) => {
    const server = await startRedis({ config: { user: "default on nopass ~* &* +@all -@dangerous" } });
    atEnd(t, () => server.stop());
    const address = parseAddress(server.addr);
    const check = makeCheck(t, createHealthCheck, {
      type: "info",
      options: { require_role: "primary" },
      address,
    });

    const seen = await runOnce(check);

    assert.deepEqual([summary(seen), seen.facts?.role], ["passed", "primary"]);
  },
);

longTest("hashicorp/nomad 1216: a broker's health can be checked over HTTP on another port", async (t) => {
  const broker = await startFakeServer((socket) => socket.end("mqtt"));
  const health = await startWebServer();
  atEnd(t, () => Promise.all([broker.stop(), health.stop()]));
  const url = `http://broker:${health.port}/health`;
  const tier = await startTestTier({
    yaml: `clusters: {mqtt: {type: tcp, nodes: ["${broker.addr}"], health_checks: [{type: http, url: "${url}", every: 200ms}]}}`,
  });
  atEnd(t, () => tier.stop());

  await tier.eventually(["nodes", "list"], ({ out }) => /healthy/.test(out));

  assert.equal(broker.accepted(), 0, "the broker itself is left alone");
});

longTest(
  "home-assistant/core 149494: a device that serves one client at a time is free for other clients between checks",
  async (t) => {
    const waiting: Socket[] = [];
    const serveNext = (): void => {
      waiting[0]?.once("data", () => waiting[0]?.write("reading"));
      waiting[0]?.once("close", () => (waiting.shift(), serveNext()));
    };
    const device = await startFakeServer((socket) => waiting.push(socket) === 1 && serveNext());
    atEnd(t, () => device.stop());
    const options = { send: { hex: "0001" }, expect: "reading" };
    const address = parseAddress(device.addr);
    const check = makeCheck(t, createHealthCheck, { type: "tcp", options, address });

    for (let run = 0; run < 3; run++) {
      assert.equal(summary(await runOnce(check)), "passed");
      const client = connect(device.port, "127.0.0.1", () => client.write("read"));
      const answer = await once(client, "data", { signal: AbortSignal.timeout(10_000) });
      assert.equal(answer.join(), "reading");
      client.destroy();
    }
  },
);

longTest(
  "yaoweibin/nginx_upstream_check_module 171: the check lets a service finish its response before closing",
  async (t) => {
    const ends: string[] = [];
    const server = createServer((_request, response) => {
      response.on("close", () => ends.push(response.writableFinished ? "finished" : "cut off"));
      response.flushHeaders();
      // A client that only needed the headers would close the connection here.
      setTimeout(() => response.end("x".repeat(500_000)), 50);
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    atEnd(t, () => server.close());
    const { port } = server.address() as AddressInfo;
    const address = parseAddress(`127.0.0.1:${port}`);
    const check = makeCheck(t, createHealthCheck, { type: "http", options: { fresh_every: 1 }, address });

    for (let run = 0; run < 3; run++) assert.equal(summary(await runOnce(check)), "passed");

    await until(() => ends.length === 3, "three answers are over");
    assert.deepEqual(new Set(ends), new Set(["finished"]));
  },
);
