/** Checks send the PROXY protocol header of a node's traffic. A real HAProxy in front of the servers requires it. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { create } from "@bufbuild/protobuf";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { HealthImplementation } from "grpc-health-check";
import { WebSocketServer } from "ws";
import type { HealthCheck } from "../../agent/checks/check.js";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { parseConfigText } from "../../common/config/load.js";
import { parseAddress } from "../../common/model/address.js";
import { decodeScheduledNode, encodeScheduledNode } from "../../common/wire/assignment.js";
import { scheduledChecks } from "../../common/config/node-checks.js";
import { AssignedNodeSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { checkContext, runOnce, summary } from "../support/check-context.js";
import { startFakeServer } from "../support/fake-server.js";
import { fakeNode } from "../support/fake-service.js";
import { freePort, freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

/** The check that an agent creates from a configuration file. */
function checkOf(t: TestContext, addr: string, attribute: string, check: string): HealthCheck {
  const type = /basic|info/.test(check) ? "redis" : "tcp";
  const yaml = `clusters: {web: {type: ${type}, nodes: [{addr: "${addr}", ${attribute}: true}], health_checks: [{${check}}]}}`;
  const { replicated } = parseConfigText(yaml, "a.yaml", {});
  const cluster = replicated.clusters["web"];
  assert.ok(cluster?.nodes[0] !== undefined);
  const sent = fakeNode(addr, { checks: scheduledChecks(replicated, cluster, cluster.nodes[0]) });
  const [config] = decodeScheduledNode(create(AssignedNodeSchema, encodeScheduledNode(sent))).checks;
  assert.ok(config !== undefined);
  const created = createHealthCheck({ ...checkContext({ ...config, address: parseAddress(addr) }), config });
  atEnd(t, () => created.close());
  return created;
}

/** Responds with the status in the path, and to WebSockets. */
async function serveHttp(t: TestContext) {
  const requests: string[] = [];
  const server = createServer(({ url = "" }, response) => {
    requests.push(url);
    response.writeHead(Number(url.slice(1)) || 200).end();
  });
  const sockets = new WebSocketServer({ server });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  atEnd(t, () => {
    sockets.close();
    server.close().closeAllConnections();
  });
  return { addr: `127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}

async function serveGrpc(t: TestContext): Promise<string> {
  const server = new Server();
  new HealthImplementation({ "": "SERVING" }).addToServer(server);
  atEnd(t, () => server.forceShutdown());
  return new Promise((resolve) =>
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (_, port) =>
      resolve(`127.0.0.1:${port}`),
    ),
  );
}

/** Puts HAProxy in front of each server, and returns addresses that require the header. */
async function requireHeader(t: TestContext, servers: readonly string[]) {
  const folder = await temporaryFolder(t);
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const { cert, key } = authority.issue(["IP:127.0.0.1"]);
  writeFileSync(join(folder, "tls.pem"), `${cert}\n${key}`);
  const ports = await freePorts(2 * servers.length);
  const fronts = servers.map((server, at) => ({
    server,
    plain: `127.0.0.1:${ports[2 * at]}`,
    secure: `127.0.0.1:${ports[2 * at + 1]}`,
    path: join(folder, `${at}.sock`),
  }));
  const sections = fronts.map(
    ({ server, plain, secure, path }, at) => `listen l${at}
  bind ${plain} accept-proxy
  bind ${secure} accept-proxy ssl crt ${folder}/tls.pem alpn h2,http/1.1
  bind unix@${path} accept-proxy
  server s ${server}
`,
  );
  const defaults = "defaults\n  timeout connect 10s\n  timeout client 10s\n  timeout server 10s\n";
  writeFileSync(join(folder, "haproxy.cfg"), `global\n  maxconn 100\n${defaults}${sections.join("")}`);
  const proxy = spawn(needProgram("haproxy"), ["-db", "-f", join(folder, "haproxy.cfg")], {
    stdio: "ignore",
  });
  atEnd(t, () => void proxy.kill("SIGKILL"));
  const last = checkOf(t, `unix:${fronts.at(-1)?.path}`, "backup", "type: tcp");
  await until(async () => (await runOnce(last)).outcome === "passed", "HAProxy listens");
  return { fronts, tls: `tls: {ca_file: ${authority.caFile}}` };
}

test("every type of check reaches a node that requires the header, in both versions, with TLS and on a Unix socket", async (t) => {
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  const http = (await serveHttp(t)).addr;
  const cases = [
    [http, "type: http"],
    [http, "type: websocket"],
    [await serveGrpc(t), "type: grpc"],
    [redis.addr, 'type: tcp, send: "PING\\\\r\\\\n", expect: "+PONG"'],
    [redis.addr, "type: basic, proxy_protocol: VERSION"],
    [redis.addr, "type: info, proxy_protocol: VERSION"],
  ] as const;
  const { fronts, tls } = await requireHeader(
    t,
    cases.map(([server]) => server),
  );

  for (const [at, { plain, secure, path }] of fronts.entries()) {
    const keys = cases[at]?.[1] ?? "";
    for (const [attribute, version] of [
      ["send-proxy", "v1"],
      ["send_proxy_v2", "v2"],
    ] as const) {
      const check = keys.replace("VERSION", version);
      for (const [addr, all] of [
        [plain, check],
        [secure, `${check}, ${tls}`],
        [`unix:${path}`, check],
      ] as const) {
        const observation = await runOnce(checkOf(t, addr, attribute, all));
        assert.equal(observation.outcome, "passed", `${all} at ${addr}: ${JSON.stringify(observation)}`);
        assert.doesNotMatch(JSON.stringify(observation), /PROXY/);
      }
    }
    const off = `${keys.replace(", proxy_protocol: VERSION", "")}, proxy_protocol: false`;
    assert.equal((await runOnce(checkOf(t, plain, "send-proxy", off))).outcome, "failed", off);
  }
});

test("a node's own failure is reported, and is not requested again without the header", async (t) => {
  const { addr, requests } = await serveHttp(t);
  const { fronts, tls } = await requireHeader(t, [addr]);
  const closed = `127.0.0.1:${await freePort()}`;

  const sick = await runOnce(checkOf(t, fronts[0]?.plain ?? "", "send-proxy", "type: http, url: /503"));

  assert.deepEqual([summary(sick), requests], ["failed/badStatus", ["/503"]]);
  for (const type of ["http", "tcp", "grpc", "websocket"])
    assert.equal(
      summary(await runOnce(checkOf(t, closed, "send-proxy", `type: ${type}, ${tls}`))),
      "failed/refused",
    );
});

test("a node that rejects the header from an observer keeps passing, with a warning", async (t) => {
  const { addr } = await serveHttp(t);
  for (const [server, keys] of [
    [addr, "type: http"],
    [addr, "type: websocket"],
    [await serveGrpc(t), "type: grpc"],
  ] as const) {
    const check = checkOf(t, server, "send-proxy-v2", keys);

    for (let run = 0; run < 3; run++) {
      const observation = await runOnce(check);
      assert.ok(observation.outcome === "passed", JSON.stringify(observation));
      assert.match(String(observation.warnings), /only without the PROXY protocol header/);
    }
  }
  assert.equal(
    (await runOnce(checkOf(t, addr, "backup", "type: http, proxy_protocol: v1"))).outcome,
    "failed",
  );
});

test("a node that rejects the header with any client error keeps passing, and its own failure is the cause", async (t) => {
  for (const rejection of [403, 405, 501, 505]) {
    let status = 200;
    const server = await startFakeServer((socket) =>
      socket.once("data", (chunk) => {
        const code = chunk.toString().startsWith("PROXY") ? rejection : status;
        socket.end(`HTTP/1.1 ${code} X\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
      }),
    );
    atEnd(t, () => server.stop());
    const check = checkOf(t, server.addr, "send-proxy", "type: http");

    for (let run = 0; run < 3; run++) assert.equal(summary(await runOnce(check)), "passed", `${rejection}`);
    status = 404;
    for (let run = 0; run < 3; run++) assert.match(JSON.stringify(await runOnce(check)), /status 404/);
  }
});
