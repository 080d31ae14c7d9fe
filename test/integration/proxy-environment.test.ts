/**
 * Checks and proxies must reach the same server despite host names, chroots and working directories. A mismatch is
 * reported.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { createNginxApplier } from "../../agent/appliers/nginx/applier.js";
import { systemClock } from "../../common/async/clock.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { isOlderThanTwo, startHaproxy } from "../support/haproxy.js";
import { bundleOf, fetchText, startHaproxyFixture, workerOf } from "../support/haproxy-fixture.js";
import { haproxyConfig, nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { needNamespace, needProgram } from "../support/needs.js";
import { startNginx, temporaryPaths } from "../support/nginx.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import { longTest } from "../support/effort.js";

const signal = new AbortController().signal;
const needsRoot = process.getuid?.() === 0 ? false : "needs root, for names and folders of its own";

/** Starts an HTTP server that responds with `word`, on a TCP address or a socket path. */
async function serveText(t: TestContext, word: string, where: { host: string; port: number } | string) {
  const server = createServer((_request, response) => response.end(word));
  server.listen(where);
  await once(server, "listening");
  const stop = (): void => {
    server.close();
    server.closeAllConnections();
  };
  atEnd(t, stop);
  return { port: (server.address() as AddressInfo).port, stop };
}

/**
 * Gives a program its own /etc/hosts, in which `shop.test` resolves to `ips`. `before` is the command prefix to start
 * it with.
 */
async function privateHostsFile(folder: string, ...ips: readonly string[]) {
  const hosts = join(folder, "hosts");
  const resolver = join(folder, "resolv.conf");
  const resolveTo = (...to: readonly string[]) =>
    writeFile(hosts, to.map((ip) => `${ip} shop.test\n`).join(""));
  await resolveTo(...ips);
  // No DNS server listens there, so lookups fail with "try again" rather than "no such name".
  await writeFile(resolver, "nameserver 127.0.0.1\n");
  const own = `mount --bind ${hosts} /etc/hosts && mount --bind ${resolver} /etc/resolv.conf && exec "$0" "$@"`;
  return { resolveTo, before: ["unshare", "-m", "sh", "-c", own] };
}

longTest(
  "HAProxy follows a host name to its new address, and keeps the last address when resolution fails",
  { skip: needsRoot },
  async (t) => {
    needProgram("haproxy");
    const folder = await temporaryFolder(t, "duck-pl-");
    const { resolveTo, before: withNames } = await privateHostsFile(folder, "127.0.0.11");
    const before = await serveText(t, "before", { host: "127.0.0.11", port: await freePort() });
    const port = await freePort();
    const path = join(folder, "haproxy.cfg");
    const masterSocket = join(folder, "m.sock");
    const clusters = `clusters:
  web:
    type: http
    nodes: ["shop.test:${before.port}"]
    health_checks: [{ type: http, every: 200ms }]
    balancers: [{ type: haproxy, mode: file, path: ${path}, bind: "127.0.0.1:${port}", stats_socket: ${join(folder, "s.sock")}, reload: { master: ${masterSocket} } }]`;
    const { control } = await startCoordinatorProgram(
      t,
      `${clusters}\ncoordinator: {id: c1, data_dir: data, listen: "127.0.0.1:0", http: "127.0.0.1:0"}\n`,
      folder,
      withNames,
    );
    await until(
      async () => (await control.listBalancers({})).balancers[0]?.proxies[0]?.state === "failed",
      "a file",
    );
    // HAProxy cannot resolve the name, and does not need to.
    const haproxy = await startHaproxy({ files: [path], masterSocket });
    atEnd(t, () => haproxy.stop());
    assert.equal(await fetchText(port), "before");
    await until(
      async () => (await control.listBalancers({})).balancers[0]?.proxies[0]?.state === "converged",
      "converged",
    );
    const worker = await workerOf(haproxy);

    before.stop();
    await serveText(t, "after", { host: "127.0.0.12", port: before.port });
    await resolveTo("127.0.0.12");
    await until(async () => (await fetchText(port).catch(() => "")) === "after", "the new address");
    assert.equal(await workerOf(haproxy), worker, "no reload is needed");

    await resolveTo();
    await control.addNode({ node: { cluster: "web", addr: "127.0.0.1:9" } });
    await until(
      async () => (await workerOf(haproxy).catch(() => worker)) !== worker,
      "a reload for another node",
    );
    assert.equal(await fetchText(port), "after");
    await until(async () => {
      const { nodes } = await control.listNodes({ cluster: "web" });
      return nodes.find(({ addr }) => addr.startsWith("shop"))?.state === NodeState.HEALTHY;
    }, "it is healthy without a resolver");
  },
);

longTest(
  "haproxy/haproxy 508, NginxProxyManager/nginx-proxy-manager 1021: proxies use the address that works, not an unreachable IPv6 address or a container's old one",
  { skip: needsRoot },
  async (t) => {
    needProgram("haproxy");
    needProgram("nginx");
    const folder = await temporaryFolder(t, "duck-pl-");
    needNamespace();
    const unreachable = "2001:2::1";
    const { resolveTo, before: withNames } = await privateHostsFile(folder, unreachable, "127.0.0.11");
    const first = await serveText(t, "first", { host: "127.0.0.11", port: await freePort() });
    const ports = { haproxy: await freePort(), nginx: await freePort() };
    const path = (name: string) => join(folder, name);
    const balancer = (type: keyof typeof ports, reload: string) =>
      `{type: ${type}, clusters: web, mode: file, path: ${path(type)}.conf, bind: "127.0.0.1:${ports[type]}", reload: ${reload}}`;
    const { grpc } = await startCoordinatorProgram(
      t,
      `clusters: {web: {type: http, nodes: ["shop.test:${first.port}"], health_checks: [{type: http, every: 200ms}]}}
balancers:
  one: ${balancer("haproxy", `{master: ${path("m.sock")}}`)}
  two: ${balancer("nginx", `{pid_file: ${path("nginx.pid")}}`)}
coordinator: {id: c1, data_dir: data, listen: "127.0.0.1:0", http: "127.0.0.1:0"}
`,
      folder,
      withNames,
    );
    await until(() => existsSync(path("haproxy.conf")) && existsSync(path("nginx.conf")), "both files");
    const haproxy = await startHaproxy({ files: [path("haproxy.conf")], masterSocket: path("m.sock") });
    atEnd(t, () => haproxy.stop());
    const nginx = await startNginx({ file: path("nginx.conf"), pidFile: path("nginx.pid") });
    atEnd(t, () => nginx.stop());
    const reaches = (word: string) =>
      until(async () => {
        const responses = Object.values(ports).map((port) => fetchText(port).catch(() => ""));
        return (await Promise.all(responses)).every((text) => text === word);
      }, `both get "${word}"`);
    await reaches("first");

    first.stop();
    await serveText(t, "second", { host: "127.0.0.12", port: first.port });
    await resolveTo(unreachable, "127.0.0.12");

    await reaches("second");
    const written = ["--balancer", "two", `127.0.0.12:${first.port}`];
    assert.match(
      (await runDuckctl(["-s", grpc, "explain", ...written])).out,
      /^web\/shop\.test:\d+ is healthy/m,
    );
  },
);

longTest("a server that does not respond to HAProxy is reported until it responds", async (t) => {
  const { applier, front, webs } = await startHaproxyFixture(t, { webs: 1 });
  const [web] = webs;
  assert.ok(web !== undefined);
  assert.deepEqual((await applier.health()).unanswered, []);

  await web.stop();
  await assert.rejects(fetchText(front.port), /503/);
  assert.deepEqual((await applier.health()).unanswered, [`web/${web.addr}`]);
  assert.deepEqual((await applier.health()).unanswered, [`web/${web.addr}`]);

  const again = await startWebServer(web.port);
  atEnd(t, () => again.stop());
  await fetchText(front.port);
  assert.deepEqual((await applier.health()).unanswered, []);
});

longTest(
  "an HAProxy in a chroot reaches Unix sockets inside and outside it, also after they are recreated",
  { skip: needsRoot },
  async (t) => {
    needProgram("haproxy");
    const folder = await temporaryFolder(t, "duck-pl-");
    const jail = join(folder, "jail");
    await mkdir(jail);
    const port = await freePort();
    const path = join(folder, "haproxy.cfg");
    const masterSocket = join(folder, "m.sock");
    const frontends = { web: { bind: [`127.0.0.1:${port}`], options: [] } };
    const config = haproxyConfig({ frontends, globalOptions: [`chroot ${jail}`] });
    const applier = createHaproxyApplier({
      balancer: "front",
      mode: "file",
      stateDir: join(folder, "state"),
      clock: systemClock,
      target: proxyTarget({ path, reload: { kind: "master", socket: masterSocket } }),
    });
    const sockets = [join(folder, "app.sock"), join(jail, "app.sock")];
    const bundle = (socket: string) => bundleOf(config, [nodeSlice(`unix:${socket}`)]);
    await applier.apply(bundle(sockets[0] ?? ""), signal);
    const haproxy = await startHaproxy({ files: [path], masterSocket });
    atEnd(t, () => haproxy.stop());

    for (const socket of sockets) {
      const app = await serveText(t, "first", socket);
      const outcome = await applier.apply(bundle(socket), signal);
      assert.equal(outcome.error, "");
      await applier.observe();
      assert.equal(await fetchText(port), "first", socket);

      app.stop();
      await serveText(t, "second", socket);
      await applier.observe();
      assert.equal(await fetchText(port), "second", socket);
    }
  },
);

longTest(
  "a file is validated with the working directory and environment that HAProxy was started with",
  async (t) => {
    const folder = await temporaryFolder(t, "duck-pl-");
    const web = await startWebServer();
    atEnd(t, () => web.stop());
    const port = await freePort();
    const path = join(folder, "haproxy.cfg");
    const masterSocket = join(folder, "m.sock");
    await mkdir(join(folder, "maps"));
    await writeFile(join(folder, "maps", "hosts.map"), "shop.example web\n");
    // A "program" section is only valid in master-worker mode, and only in HAProxy 2.x.
    const program = isOlderThanTwo(10) ? "program exporter\n  command sleep 60\n" : "";
    const text = `global
${program}defaults
  mode http
  timeout connect 1s
  timeout client 10s
  timeout server 10s
frontend in
  bind 127.0.0.1:"\${SHOP_PORT}"
  use_backend %[req.hdr(host),lower,map(hosts.map,web)]
backend web
  #<servers>
  #</servers>
`;
    await writeFile(path, text);
    const haproxy = await startHaproxy({
      files: [path],
      masterSocket,
      folder: join(folder, "maps"),
      environment: { SHOP_PORT: String(port) },
    });
    atEnd(t, () => haproxy.stop());
    const applier = createHaproxyApplier({
      balancer: "front",
      mode: "marker",
      stateDir: join(folder, "state"),
      clock: systemClock,
      target: proxyTarget({ path, reload: { kind: "master", socket: masterSocket } }),
    });

    const outcome = await applier.apply(
      bundleOf(haproxyConfig({ mode: "marker" }), [nodeSlice(web.addr)]),
      signal,
    );

    assert.equal(outcome.error, "");
    assert.equal(await fetchText(port), String(web.port));
  },
);

longTest(
  "a missing chroot directory, which HAProxy's own check ignores, is detected before the reload",
  async (t) => {
    const { applier, front, webs } = await startHaproxyFixture(t, { webs: 1 });
    const nodes = webs.map((web) => nodeSlice(web.addr));

    const outcome = await applier.apply(front(nodes, { globalOptions: ["chroot /nowhere"] }), signal);

    assert.match(outcome.error, /chroot "\/nowhere" is not a directory/);
    assert.equal(await fetchText(front.port), String(webs[0]?.port));
  },
);

longTest("nginx's files are validated with the prefix that it was started with", async (t) => {
  needProgram("nginx");
  const folder = await temporaryFolder(t, "duck-pl-");
  const web = await startWebServer();
  atEnd(t, () => web.stop());
  const port = await freePort();
  const main = join(folder, "conf", "nginx.conf");
  const path = join(folder, "conf", "servers.conf");
  const pidFile = join(folder, "logs", "nginx.pid");
  await mkdir(join(folder, "conf"));
  await mkdir(join(folder, "logs"));
  const server = `server { listen 127.0.0.1:${port}; location / { proxy_pass http://web; } }`;
  await writeFile(
    main,
    `pid logs/nginx.pid;\nevents {}\nhttp {\n  ${temporaryPaths(".")}\n  access_log logs/access.log;\n  include servers.conf;\n  ${server}\n}\n`,
  );
  await writeFile(path, "upstream web { server 127.0.0.1:1; }\n");
  const nginx = await startNginx({ file: "conf/nginx.conf", pidFile, prefix: folder });
  atEnd(t, () => nginx.stop());
  const applier = createNginxApplier({
    balancer: "front",
    mode: "include",
    stateDir: join(folder, "state"),
    clock: systemClock,
    target: proxyTarget({
      program: "nginx",
      path,
      extraFiles: [main],
      statsSocket: null,
      reload: { kind: "pidFile", path: pidFile },
    }),
  });

  const outcome = await applier.apply(
    bundleOf(nginxConfig({ mode: "include" }), [nodeSlice(web.addr)]),
    signal,
  );

  assert.equal(outcome.error, "");
  assert.equal(await fetchText(port), String(web.port));
});
