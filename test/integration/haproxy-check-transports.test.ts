/** HAProxy's generated check must pass wherever ours does, and must not disturb a server. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { createServer as httpServer } from "node:http";
import { createSecureServer, createServer as http2Server } from "node:http2";
import { createServer as tcpServer } from "node:net";
import type { AddressInfo, Server } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { TLSSocket } from "node:tls";

import { createHaproxyApplier } from "../../agent/appliers/haproxy/applier.js";
import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { parseStats } from "../../agent/appliers/haproxy/stats.js";
import { systemClock } from "../../common/async/clock.js";
import { formatAddress } from "../../common/model/address.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { bundleOf, distinctResponses } from "../support/haproxy-fixture.js";
import { haproxyConfig, nodeSlice, proxyTarget } from "../support/haproxy-views.js";
import { startHaproxy } from "../support/haproxy.js";
import { renderConfig } from "../support/rendered-config.js";
import { until } from "../support/until.js";

longTest("the check uses TLS with the right name and HTTP version", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const options = { ...authority.issue(["DNS:duck.test"]), allowHTTP1: true };
  const server = createSecureServer(options, ({ socket, url, httpVersionMajor }, response) => {
    const isRight = (socket as TLSSocket).servername === "duck.test" && url === `/${httpVersionMajor}`;
    response.writeHead(isRight ? 200 : 421).end();
  });
  const addr = await listen(t, server);
  const tls = "type: http, tls: { server_name: duck.test }";
  const verified = `addr: "${addr}", ssl: true, alpn: h2, ca_file: ${authority.caFile}`;

  await passes(t, "http", verified, `${tls}, url: /1`);
  await passes(t, "grpc", verified, `${tls}, url: /2, http_version: 2`);
  await passes(t, "tcp", `addr: "${addr}"`, `${tls}, url: /1`);
  await passes(
    t,
    "http",
    'addr: "127.0.0.1:2", send_proxy: true',
    `${tls}, url: /1, port: ${addr.split(":")[1]}`,
  );
});

longTest("the check works over h2c, IPv6 and Unix sockets", async (t) => {
  const hosts = new Set<string | undefined>();
  const web = () => httpServer(({ headers }, response) => hosts.add(headers.host) && response.end());
  const h2c = await listen(
    t,
    http2Server((_, response) => response.end()),
  );
  const ipv6 = await listen(t, web(), "::1");
  const path = join(await temporaryFolder(t, "duck-ha-"), "web.sock");
  const local = web().listen(path);
  atEnd(t, () => void local.close());

  await passes(t, "tcp", `addr: "${h2c}"`, "type: http, http_version: 2");
  await passes(t, "grpc", `addr: "${ipv6}"`, "type: http");
  await passes(t, "http", `addr: "unix:${path}"`, "type: http");

  assert.deepEqual(hosts, new Set([ipv6, "localhost"]));
});

longTest("a check that only connects never reaches the server's program", async (t) => {
  let accepted = 0;
  const addr = await listen(
    t,
    tcpServer((socket) => socket.destroy() && accepted++),
  );

  await passes(t, "tcp", `addr: "${addr}", send_proxy: true, ssl: true, verify: none`, "type: tcp");

  assert.equal(accepted, 0);
});

longTest("the manual's lines for marker mode skip a failing server", async (t) => {
  const page = await readFile(new URL("../../docs/how-to/haproxy.md", import.meta.url), "utf8");
  const lines = /```haproxy\n(frontend shop[^`]*)/.exec(page)?.[1] ?? "";
  const port = await freePort();
  const { path, masterSocket } = await start(
    t,
    `defaults\n  mode http\n${lines.replace(":8080", `:${port}`)}`,
  );
  const webs = [200, 503].map((status) => httpServer((_, response) => response.writeHead(status).end("ok")));
  const nodes = await Promise.all(webs.map(async (web) => nodeSlice(await listen(t, web))));
  const target = proxyTarget({ path, reload: { kind: "master", socket: masterSocket } });
  const applier = createHaproxyApplier({
    balancer: "front",
    mode: "marker",
    target,
    stateDir: `${path}.state`,
    clock: systemClock,
  });

  const { error } = await applier.apply(bundleOf(haproxyConfig({ mode: "marker" }), nodes), t.signal);

  assert.equal(error, "");
  await until(
    () =>
      distinctResponses(port, 6).then(
        () => true,
        () => false,
      ),
    "all requests succeed",
  );
});

async function passes(t: TestContext, type: string, node: string, check: string): Promise<void> {
  const { files } = renderConfig(
    `type: ${type}, nodes: [{ ${node} }, { addr: "127.0.0.1:80", disabled: true }], health_checks: [{ ${check} }]`,
    `bind: "127.0.0.1:${await freePort()}"`,
  );
  const { masterSocket } = await start(t, files[0]?.text ?? "");
  await until(async () => {
    const rows = parseStats(await queryHaproxy(masterSocket, "@1 show stat -1 4 -1"));
    return rows.some(({ check_status = "" }) => check_status.endsWith("OK"));
  }, `the check { ${check} } of { ${node} } passes`);
}

async function start(t: TestContext, text: string) {
  const folder = await temporaryFolder(t, "duck-ha-");
  const [path, masterSocket] = [join(folder, "haproxy.cfg"), join(folder, "m.sock")];
  await writeFile(path, text);
  const haproxy = await startHaproxy({ files: [path], masterSocket });
  atEnd(t, () => haproxy.stop());
  return { path, masterSocket };
}

async function listen(t: TestContext, server: Server, host = "127.0.0.1"): Promise<string> {
  await once(server.listen(0, host), "listening");
  atEnd(t, () => void server.close());
  return formatAddress({ kind: "tcp", host, port: (server.address() as AddressInfo).port });
}
