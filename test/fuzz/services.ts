/** Starts servers for every check type and for trigger actions, each behind a corrupting proxy. */
import { createServer as createHttpServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import type { Server } from "node:net";
import type { TestContext } from "node:test";
import { brotliCompressSync, deflateSync, gzipSync } from "node:zlib";
import { WebSocketServer } from "ws";
import { atEnd } from "../support/at-end.js";
import { listenForTest } from "../support/listening.js";
import { mailServer } from "../support/mail-server.js";
import { startRedis } from "../support/redis-server.js";
import type { TestCertificate } from "../support/certificates.js";
import { Chance } from "./chance.js";
import { startHostileService } from "./hostile-service.js";

type Cleanup = Pick<TestContext, "after">;

const JSON_BODY = JSON.stringify({ status: "ok", queue: { length: 3, items: [1, 2, { deep: [[[]]] }] } });
const BODIES: readonly (readonly [number, Record<string, string>, Buffer])[] = [
  [200, { "content-type": "application/json" }, Buffer.from(JSON_BODY)],
  [200, { "content-encoding": "gzip" }, gzipSync(JSON_BODY)],
  [200, { "content-encoding": "deflate" }, deflateSync(JSON_BODY)],
  [200, { "content-encoding": "br" }, brotliCompressSync(JSON_BODY)],
  // A compression bomb: it expands to a thousand times its size.
  [200, { "content-encoding": "gzip" }, gzipSync(Buffer.alloc(10_000_000, "a"))],
  [200, { "content-type": "text/plain; charset=utf-16le" }, Buffer.from(JSON_BODY, "utf16le")],
  [302, { location: "/again", "set-cookie": "a=b; c=d" }, Buffer.from("ok")],
];

const CHECK_TIMING = "every: 200ms, timeout: 500ms";
const EXPECT_BODY = 'expect_body: {contains: ok, regex: "(o+)+k", json: ["queue.length", "lt", 100]}';

/** Starts the services and returns their configuration, as YAML entries of `clusters`. */
export async function startFuzzedServices(
  t: Cleanup,
  seed: number,
  certificate: TestCertificate,
): Promise<string> {
  const tls = { cert: certificate.cert, key: certificate.key };
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  const web = await startHttpServer(t);
  const web2 = await startHttp2Server(t);
  const sockets = await startWebSockets(t);
  let started = 0;
  const startProxyFor = async (port: number, isEncrypted = false): Promise<string> =>
    `127.0.0.1:${await startHostileService(t, port, new Chance(seed + ++started), isEncrypted ? tls : null)}`;
  const verify = "tls: {skip_verify: true}";
  const clusters: readonly (readonly [string, string, string, readonly string[]])[] = [
    ["h1", "http", await startProxyFor(web), [`type: http, redirects: 3, fresh_every: 5, ${EXPECT_BODY}`]],
    [
      "h1tls",
      "http",
      await startProxyFor(web, true),
      [`type: http, url: "https://x/", ${verify}, ${EXPECT_BODY}`],
    ],
    ["h2", "http", await startProxyFor(web2), [`type: http, http_version: "2", ${EXPECT_BODY}`]],
    [
      "ws",
      "http",
      await startProxyFor(sockets),
      ["type: websocket, flow: [{send: hi}, {expect: hi}, {ping: true}]"],
    ],
    ["rpc", "grpc", await startProxyFor(web2), ["type: grpc"]],
    [
      "line",
      "tcp",
      await startProxyFor(redis.port),
      ['type: tcp, send: "PING\\\\r\\\\n", expect: {regex: "^.PONG"}'],
    ],
    [
      "kept",
      "tcp",
      await startProxyFor(redis.port),
      ['type: tcp, send: "PING\\\\r\\\\n", expect: PONG, persistent: true'],
    ],
    ["cache", "redis", await startProxyFor(redis.port), ["type: basic", "type: info, canary: fuzz"]],
    ["cachetls", "redis", await startProxyFor(redis.port, true), [`type: info, ${verify}`]],
  ];
  const mail = Number(new URL((await mailServer(t, "secret")).server).port);
  const actions = [
    `type: webhook, url: "http://${await startProxyFor(web)}/"`,
    `type: webhook, url: "https://${await startProxyFor(web, true)}/", ${verify}`,
    `type: notify, via: mail, server: "smtp://${await startProxyFor(mail)}", username: duck, password: secret, from: a@example.com, to: [b@example.com]`,
  ].map((action) => `{${action}, timeout: 1s}`);
  return clusters
    .map(([name, type, node, checks]) => {
      const all = checks.map((check) => `{${check}, ${CHECK_TIMING}}`).join(", ");
      return `  ${name}: {type: ${type}, nodes: ["${node}"], health_checks: [${all}]}`;
    })
    .concat(`  told: {type: tcp, triggers: [{name: all, on: state, do: [${actions.join(", ")}]}]}`)
    .join("\n");
}

async function startHttpServer(t: Cleanup): Promise<number> {
  let requestCount = 0;
  return listenOnFreePort(
    t,
    createHttpServer((_request, response) => {
      const [status, headers, body] = BODIES[requestCount++ % BODIES.length] ?? [200, {}, ""];
      response.writeHead(status, headers).end(body);
    }),
  );
}

/** A cleartext HTTP/2 server that serves both JSON and the gRPC health service. */
async function startHttp2Server(t: Cleanup): Promise<number> {
  const serving = Buffer.from("00000000020801", "hex");
  const server = createHttp2Server();
  server
    .on("sessionError", () => undefined)
    .on("stream", (stream, headers) => {
      stream.on("error", () => undefined);
      if (headers["content-type"] !== "application/grpc") {
        stream.respond({ ":status": 200 });
        return void stream.end(JSON_BODY);
      }
      stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0", "grpc-message": "fine" }));
      stream.end(serving);
    });
  return listenOnFreePort(t, server);
}

async function startWebSockets(t: Cleanup): Promise<number> {
  const http = createHttpServer((_request: IncomingMessage, response: ServerResponse) => void response.end());
  const server = new WebSocketServer({ server: http });
  server.on("connection", (socket) => {
    socket.on("error", () => undefined).on("message", (data) => socket.send(data));
  });
  return listenOnFreePort(t, http);
}

async function listenOnFreePort(t: Cleanup, server: Server): Promise<number> {
  server.on("clientError", () => undefined);
  const { address } = await listenForTest(t, server);
  return address.kind === "tcp" ? address.port : 0;
}
