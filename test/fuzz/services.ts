/** What the checks of every type look at and what triggers write to, each behind a hostile relay, and their configuration. */
import { createServer as createHttpServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import type { Server } from "node:net";
import type { TestContext } from "node:test";
import { brotliCompressSync, deflateSync, gzipSync } from "node:zlib";
import { WebSocketServer } from "ws";
import { atEnd } from "../support/at-end.js";
import { listening } from "../support/listening.js";
import { mailServer } from "../support/mail-server.js";
import { startRedis } from "../support/redis-server.js";
import type { TestCertificate } from "../support/certificates.js";
import { Chance } from "./chance.js";
import { startHostileService } from "./hostile-service.js";

type Ending = Pick<TestContext, "after">;

const JSON_BODY = JSON.stringify({ status: "ok", queue: { length: 3, items: [1, 2, { deep: [[[]]] }] } });
const BODIES: readonly (readonly [number, Record<string, string>, Buffer])[] = [
  [200, { "content-type": "application/json" }, Buffer.from(JSON_BODY)],
  [200, { "content-encoding": "gzip" }, gzipSync(JSON_BODY)],
  [200, { "content-encoding": "deflate" }, deflateSync(JSON_BODY)],
  [200, { "content-encoding": "br" }, brotliCompressSync(JSON_BODY)],
  // Unpacked it has a thousand times the size.
  [200, { "content-encoding": "gzip" }, gzipSync(Buffer.alloc(10_000_000, "a"))],
  [200, { "content-type": "text/plain; charset=utf-16le" }, Buffer.from(JSON_BODY, "utf16le")],
  [302, { location: "/again", "set-cookie": "a=b; c=d" }, Buffer.from("ok")],
];

const OFTEN = "every: 200ms, timeout: 500ms";
const BODY = 'expect_body: {contains: ok, regex: "(o+)+k", json: ["queue.length", "lt", 100]}';

/** Clusters whose nodes are those services, as entries of `clusters`. */
export async function startServices(t: Ending, seed: number, certificate: TestCertificate): Promise<string> {
  const tls = { cert: certificate.cert, key: certificate.key };
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  const web = await startWeb(t);
  const web2 = await startWeb2(t);
  const sockets = await startWebSockets(t);
  let started = 0;
  const behind = async (port: number, isEncrypted = false): Promise<string> =>
    `127.0.0.1:${await startHostileService(t, port, new Chance(seed + ++started), isEncrypted ? tls : null)}`;
  const verify = "tls: {skip_verify: true}";
  const clusters: readonly (readonly [string, string, string, readonly string[]])[] = [
    ["h1", "http", await behind(web), [`type: http, redirects: 3, fresh_every: 5, ${BODY}`]],
    ["h1tls", "http", await behind(web, true), [`type: http, url: "https://x/", ${verify}, ${BODY}`]],
    ["h2", "http", await behind(web2), [`type: http, http_version: "2", ${BODY}`]],
    [
      "ws",
      "http",
      await behind(sockets),
      ["type: websocket, flow: [{send: hi}, {expect: hi}, {ping: true}]"],
    ],
    ["rpc", "grpc", await behind(web2), ["type: grpc"]],
    [
      "line",
      "tcp",
      await behind(redis.port),
      ['type: tcp, send: "PING\\\\r\\\\n", expect: {regex: "^.PONG"}'],
    ],
    [
      "kept",
      "tcp",
      await behind(redis.port),
      ['type: tcp, send: "PING\\\\r\\\\n", expect: PONG, persistent: true'],
    ],
    ["cache", "redis", await behind(redis.port), ["type: basic", "type: info, canary: fuzz"]],
    ["cachetls", "redis", await behind(redis.port, true), [`type: info, ${verify}`]],
  ];
  const mail = Number(new URL((await mailServer(t, "secret")).server).port);
  const actions = [
    `type: webhook, url: "http://${await behind(web)}/"`,
    `type: webhook, url: "https://${await behind(web, true)}/", ${verify}`,
    `type: notify, via: mail, server: "smtp://${await behind(mail)}", username: duck, password: secret, from: a@example.com, to: [b@example.com]`,
  ].map((action) => `{${action}, timeout: 1s}`);
  return clusters
    .map(([name, type, node, checks]) => {
      const all = checks.map((check) => `{${check}, ${OFTEN}}`).join(", ");
      return `  ${name}: {type: ${type}, nodes: ["${node}"], health_checks: [${all}]}`;
    })
    .concat(`  told: {type: tcp, triggers: [{name: all, on: state, do: [${actions.join(", ")}]}]}`)
    .join("\n");
}

async function startWeb(t: Ending): Promise<number> {
  let asked = 0;
  return portOf(
    t,
    createHttpServer((_request, response) => {
      const [status, headers, body] = BODIES[asked++ % BODIES.length] ?? [200, {}, ""];
      response.writeHead(status, headers).end(body);
    }),
  );
}

/** Over HTTP/2 without TLS, the health service of gRPC beside pages. */
async function startWeb2(t: Ending): Promise<number> {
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
  return portOf(t, server);
}

async function startWebSockets(t: Ending): Promise<number> {
  const http = createHttpServer((_request: IncomingMessage, response: ServerResponse) => void response.end());
  const server = new WebSocketServer({ server: http });
  server.on("connection", (socket) => {
    socket.on("error", () => undefined).on("message", (data) => socket.send(data));
  });
  return portOf(t, http);
}

async function portOf(t: Ending, server: Server): Promise<number> {
  server.on("clientError", () => undefined);
  const { address } = await listening(t, server);
  return address.kind === "tcp" ? address.port : 0;
}
