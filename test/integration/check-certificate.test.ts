/**
 * Every check type with TLS reports when the node's certificate expires, and detects a renewal despite a persistent
 * connection.
 */
import assert from "node:assert/strict";
import { createServer as createHttpServer } from "node:http";
import { connect } from "node:net";
import { after, before, test } from "node:test";
import type { TestContext } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { HealthImplementation } from "grpc-health-check";
import { WebSocketServer } from "ws";
import type { HealthCheck, CheckContext } from "../../agent/checks/check.js";
import { createGrpcCheck } from "../../agent/checks/grpc.js";
import { createHttpCheck } from "../../agent/checks/http/http.js";
import { createBasicCheck } from "../../agent/checks/redis/basic.js";
import { createInfoCheck } from "../../agent/checks/redis/info.js";
import { createTcpCheck } from "../../agent/checks/tcp.js";
import { createWebsocketCheck } from "../../agent/checks/websocket/websocket.js";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import type { CheckType } from "../../common/config/checks/index.js";
import type { JsonObject } from "../../common/config/json.js";
import { EXPIRY_FACT } from "../../common/model/node-certificate.js";
import type { Observation } from "../../common/model/observation.js";
import { DAY_MS } from "../../common/text/duration.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import type { TestAuthority, TestCertificate } from "../support/certificates.js";
import { makeCheck, runOnce } from "../support/check-context.js";
import { listenForTest } from "../support/listening.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

let authority: TestAuthority | undefined;
let expiring: TestCertificate;
let renewed: TestCertificate;
const verified = { ca_file: "" };
before(() => {
  authority = createAuthority();
  expiring = authority.issue(["IP:127.0.0.1"], { days: 5 });
  renewed = authority.issue(["IP:127.0.0.1"], { days: 90 });
  verified.ca_file = authority.caFile;
});
after(() => authority?.remove());

type Case = readonly [
  type: CheckType,
  create: (context: CheckContext, clock: Clock) => HealthCheck,
  startBackend: (t: TestContext) => Promise<number>,
  options: JsonObject,
];

const CASES: readonly Case[] = [
  ["http", createHttpCheck, startWeb, { tls: verified, fresh_every: 0, http_version: "1.1" }],
  ["websocket", createWebsocketCheck, startWeb, { tls: verified, persistent: true }],
  [
    "tcp",
    createTcpCheck,
    startWeb,
    { tls: verified, persistent: true, send: "GET / HTTP/1.1\r\nHost: a\r\n\r\n", expect: "done" },
  ],
  ["grpc", createGrpcCheck, startGrpc, { tls: verified }],
  ["grpc", createGrpcCheck, startGrpc, { tls: { skip_verify: true } }],
  ["basic", createBasicCheck, startRedisPort, { tls: verified }],
  ["info", createInfoCheck, startRedisPort, { tls: verified }],
];

for (const [type, create, startBackend, options] of CASES) {
  const variant = options["tls"] === verified ? "" : " with skip_verify";
  test(`${type}${variant} passes with a warning until the certificate is renewed`, async (t) => {
    const port = await startBackend(t);
    const front = createTlsServer({ ...expiring, ALPNProtocols: ["h2", "http/1.1"] }, (socket) => {
      const backend = connect(port, "127.0.0.1").on("error", () => socket.destroy());
      socket.on("error", () => undefined).on("close", () => backend.destroy());
      socket.pipe(backend).pipe(socket);
    });
    const { address } = await listenForTest(t, front);
    let skippedMs = 0;
    const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
    const check = makeCheck(t, (context) => create(context, clock), { type, address, options });
    const runUntil = (isWanted: (daysLeft: number) => boolean): Promise<Observation> =>
      until(async () => {
        // Redis checks try a new connection after a number of runs.
        for (let runs = 0; runs < 10; runs++) await runOnce(check);
        const seen = await runOnce(check);
        return isWanted((Date.parse(seen.facts?.[EXPIRY_FACT] ?? "") - Date.now()) / DAY_MS) && seen;
      }, "the check reports the certificate");

    const beforeRenewal = await runUntil((daysLeft) => daysLeft <= 5);
    front.setSecureContext(renewed);
    skippedMs = 60_000;
    const afterRenewal = await runUntil((daysLeft) => daysLeft > 80);

    assert.ok(beforeRenewal.outcome === "passed" && afterRenewal.outcome === "passed");
    assert.match(beforeRenewal.warnings?.join() ?? "", /^certificate expires in [45] days, at /);
    assert.equal(afterRenewal.warnings, undefined);
  });
}

async function startWeb(t: TestContext): Promise<number> {
  const server = createHttpServer((_, response) => response.end("done"));
  new WebSocketServer({ server });
  const { address } = await listenForTest(t, server);
  return address.kind === "tcp" ? address.port : 0;
}

function startGrpc(t: TestContext): Promise<number> {
  const server = new Server();
  new HealthImplementation({ "": "SERVING" }).addToServer(server);
  atEnd(t, () => server.forceShutdown());
  return new Promise((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    ),
  );
}

async function startRedisPort(t: TestContext): Promise<number> {
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  return redis.port;
}
