/** One table of requests must get the same routing from the real HAProxy, nginx and Envoy. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { createServer as createHttpsServer } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { connect as connectTls } from "node:tls";
import { WebSocket, WebSocketServer } from "ws";

import { parseConfigText } from "../../common/config/load.js";
import type { NodeSlice } from "../../coordinator/render/balancer-view.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { PROXY_PROGRAMS, startRendered } from "../support/conformance/balancers.js";
import type { ProxyProgram } from "../support/conformance/balancers.js";
import { send, sendRaw } from "../support/conformance/client.js";
import type { ConformanceResponse } from "../support/conformance/client.js";
import { quickIf } from "../support/effort.js";
import { freePort, freePorts } from "../support/free-port.js";
import { clusterSlice, nodeSlice, viewOf } from "../support/haproxy-views.js";
import { listenForTest } from "../support/listening.js";

const LONG_HOST = `${"a".repeat(60)}.${"b".repeat(60)}.test`;
const LONG_PATH = `/${"c".repeat(300)}`;

const ROUTES = [
  { host: "*.example.com", cluster: "wild" },
  { host: "shop.example.com", cluster: "shop" },
  { host: "Shop.Example.com.", path: "/api", cluster: "api" },
  { host: "shop.example.com", path: "/api/v2/", cluster: "Shop" },
  { host: "shop.example.com", path: "/a.b+(c)$;d", cluster: "api" },
  { host: "shop.example.com", path: "/caf%C3%A9", cluster: "api" },
  { host: "*.eu.example.com", path: "/eu", cluster: "shop" },
  { host: "paths.example.com", path: "/api", cluster: "api" },
  { host: "paths.test", path: "/api", cluster: "api" },
  { path: "/static", cluster: "static" },
  { host: "192.0.2.1", cluster: "shop" },
  { host: "[2001:db8::1]", cluster: "api" },
  { host: "empty.test", cluster: "empty" },
  { host: "down.test", cluster: "down" },
  { host: "retry.test", cluster: "retry" },
  { host: "tls.test", cluster: "tls" },
  { host: LONG_HOST, path: LONG_PATH, cluster: "api" },
  ...["/api", "/api/v2/", "/a.b+(c)$;d,e", "/caf%C3%A9", LONG_PATH].map((path) => ({
    host: "strip.test",
    path,
    cluster: "api",
    strip_prefix: true,
  })),
  { host: "strip.test", path: "/api/kept", cluster: "api" },
  ...["tls", "retry", "down", "Shop"].map((cluster) => ({
    path: `/${cluster}`,
    cluster,
    strip_prefix: true,
  })),
];

/** A request target for strip.test, and the cluster and target that receive it. */
const STRIPPED: Readonly<Record<string, string>> = {
  "/api": "api /",
  "/api/": "api /",
  "/api?": "api /?",
  "/api?x=/api/y": "api /?x=/api/y",
  "/api/?x": "api /?x",
  "/api/orders/?a=%2F+&b?c": "api /orders/?a=%2F+&b?c",
  "/api/api/1": "api /api/1",
  "/api/a%2Fb%2f%20%25%3F%0D%0A": "api /a%2Fb%2f%20%25%3F%0D%0A",
  "/api//a//b": "api //a//b",
  "/api/a/./../b": "api /a/./../b",
  "/api/$1$uri\\1": "api /$1$uri\\1",
  [`/api/${"x".repeat(14_000)}`]: `api /${"x".repeat(14_000)}`,
  "/api/v2/users": "api /users",
  "/api/v22": "api /v22",
  "/api/kept/1": "api /api/kept/1",
  "/api/static": "api /static",
  "/a.b+(c)$;d,e/f": "api /f",
  "/caf%C3%A9/1": "api /1",
  "/caf%c3%a9": "api /",
  [`${LONG_PATH}/1`]: "api /1",
  "/tls/1": "tls /1",
  "/Shop/1": "Shop /1",
  "/retry/1": "shop /1",
  "/retry/2": "shop /2",
  "/down/1": "503",
  "/apix": "other /apix",
  "//api/1": "other //api/1",
  "/api%2F1": "other /api%2F1",
  "/axb+(c)$;d,e/f": "other /axb+(c)$;d,e/f",
};

/** The user's lines that rewrite the path and the host, and that redirect. Envoy accepts no lines. */
const REWRITES: Readonly<Record<ProxyProgram, readonly string[]>> = {
  HAProxy: [
    "http-request replace-path ^/api/(.*) /static/\\1",
    "http-request set-header Host down.test",
    "redirect prefix https://a.test if { path /tls/moved }",
  ],
  nginx: [
    "rewrite ^/api/(.*) /static/$1 break;",
    "proxy_set_header Host down.test;",
    "rewrite ^/tls/moved$ https://a.test$uri redirect;",
  ],
  Envoy: [],
};

/** No route matches: the default cluster responds, or the proxy with 404. */
const UNMATCHED = "unmatched";

/** The Host header, the request target, and the cluster or status that responds. */
const REQUESTS: readonly (readonly [string, string, string])[] = [
  ["shop.example.com", "/", "shop"],
  ["SHOP.Example.COM", "/api", "api"],
  ["shop.example.com:8443", "/api", "api"],
  ["shop.example.com.", "/api", "api"],
  ["shop.example.com.:80", "/api", "api"],
  ["shopxexample.com", "/", UNMATCHED],
  ["shop.example.com.other.test", "/", UNMATCHED],
  ["myshop.example.com", "/api", "wild"],
  ["a.b.example.com", "/", "wild"],
  ["A.example.com.:80", "/", "wild"],
  ["example.com", "/", UNMATCHED],
  [".example.com", "/", UNMATCHED],
  ["notexample.com", "/", UNMATCHED],
  ["a.eu.example.com", "/eu/1", "shop"],
  ["a.eu.example.com", "/us", "wild"],
  ["eu.example.com", "/eu", "wild"],
  ["192.0.2.1:80", "/", "shop"],
  ["192.0.2.10", "/", UNMATCHED],
  ["[2001:db8::1]", "/", "api"],
  ["[2001:DB8::1]:8080", "/", "api"],
  [LONG_HOST, `${LONG_PATH}/1`, "api"],
  ["shop.example.com", "/api/", "api"],
  ["shop.example.com", "/api?x=/y", "api"],
  ["shop.example.com", "/apix", "shop"],
  ["shop.example.com", "/API", "shop"],
  ["shop.example.com", "/x/api", "shop"],
  ["shop.example.com", "/?/api", "shop"],
  ["shop.example.com", "/api/v2", "Shop"],
  ["shop.example.com", "/api/v2/users", "Shop"],
  ["shop.example.com", "/api/v22", "api"],
  ["shop.example.com", "/a.b+(c)$;d/e", "api"],
  ["shop.example.com", "/axb+(c)$;d", "shop"],
  ["shop.example.com", "/caf%C3%A9", "api"],
  ["shop.example.com", "/caf%c3%a9/1", "api"],
  ["shop.example.com", "/%61pi", "shop"],
  ["shop.example.com", "/api%2Fv2", "shop"],
  ["shop.example.com", "/api/a%20b%2F", "api"],
  ["shop.example.com", "//api", "shop"],
  ["shop.example.com", "/api//v2", "api"],
  ["shop.example.com", "/./api", "shop"],
  ["shop.example.com", "/x/../api", "shop"],
  ["shop.example.com", "/api/../x", "api"],
  ["shop.example.com", "/api;v=1", "shop"],
  ["shop.example.com", "/static", "shop"],
  ["paths.example.com", "/other", "wild"],
  ["paths.test", "/api", "api"],
  ["paths.test", "/static/a.css", "static"],
  ["paths.test", "/other", UNMATCHED],
  ["other.test", "/static", "static"],
  ["empty.test", "/", "503"],
  ["down.test", "/", "503"],
  ["retry.test", "/1", "shop"],
  ["retry.test", "/2", "shop"],
  ["tls.test", "/", "tls"],
];

const CERTIFICATES = ["first.example.com", "*.example.com", "shop.example.com", LONG_HOST];

/** The SNI that a client sends, and the name in the certificate that it gets. */
const HANDSHAKES: readonly (readonly [string, string])[] = [
  ["shop.example.com", "shop.example.com"],
  ["first.example.com", "first.example.com"],
  ["other.example.com", "*.example.com"],
  [LONG_HOST, LONG_HOST],
  ["a.b.example.com", "first.example.com"],
  ["example.com", "first.example.com"],
  ["", "first.example.com"],
];

type Received = { cluster: string; url: string; host: string; forwarded: string; body: string };

for (const program of PROXY_PROGRAMS) {
  quickIf(program === "HAProxy")(program, { timeout: 120_000 }, async (t) => {
    const { strict, lenient, secure, single, plain, rewriting } = await startRouting(t, program);

    await t.test("routes each request, and passes its host and path on unchanged", async () => {
      const frontends = [
        { port: strict, isTls: false, unmatched: "404" },
        { port: lenient, isTls: false, unmatched: "other" },
        { port: secure, isTls: true, unmatched: "other" },
      ];
      const [actual, expected]: [string[], string[]] = [[], []];
      for (const { port, isTls, unmatched } of frontends) {
        for (const [host, path, outcome] of REQUESTS) {
          const response = await send(port, {
            path,
            headers: { host },
            isTls,
            ...(isTls && { servername: "shop.example.com" }),
          });
          actual.push(`${host} ${path} ${responderOf(response)}`);
          expected.push(`${host} ${path} ${outcome === UNMATCHED ? unmatched : outcome}`);
          if (response.status !== 200) continue;
          const received = JSON.parse(response.body) as Received;
          assert.deepEqual([received.host, received.url], [host, path]);
          assert.equal(received.forwarded, `127.0.0.1 ${isTls ? "https" : "http"}`);
        }
      }
      assert.deepEqual(actual, expected);
    });

    await t.test("strip_prefix removes the route's path and changes nothing else", async () => {
      const host = "strip.test";
      for (const [path, expected] of Object.entries(STRIPPED))
        assert.equal(deliveryOf(await send(lenient, { path, headers: { host } })), expected, path);
      for (const request of [
        { method: "PUT", body: "1", headers: { host } },
        { headers: { host, accept: "text/event-stream" } },
      ])
        assert.equal(deliveryOf(await send(strict, { path: "/api/1?a", ...request })), "api /1?a");
      const socket = new WebSocket(`ws://127.0.0.1:${strict}/api/events`, { headers: { host } });
      assert.equal(String(await once(socket, "message").then(([data]) => data as Buffer)), "api /events");
      socket.terminate();
    });

    if (REWRITES[program].length > 0)
      await t.test("the user's rewrites change the request, but not its route", async () => {
        const get = (host: string, path: string) => send(rewriting, { path, headers: { host } });

        assert.equal(deliveryOf(await get("shop.example.com", "/api/1?a")), "api /static/1?a");
        assert.equal(deliveryOf(await get("other.test", "/api/1")), "404");
        assert.equal(deliveryOf(await get("strip.test", "/api/1?a")), "api /1?a");
        assert.equal((await get("strip.test", "/tls/moved")).headers.location, "https://a.test/tls/moved");
      });

    await t.test("routes requests without a host, and absolute-form targets", async () => {
      const raw = async (port: number, ...lines: string[]) => responderOf(await sendRaw(port, ...lines));

      assert.equal(await raw(strict, "GET /api HTTP/1.0"), "404");
      assert.equal(await raw(lenient, "GET /api HTTP/1.0"), "other");
      assert.equal(await raw(strict, "GET /static HTTP/1.0"), "static");
      const absolute = "GET http://shop.example.com/api?x HTTP/1.1";
      assert.equal(await raw(strict, absolute, "Host: shop.example.com", "Connection: close"), "api");
      // HAProxy refuses a Host header that contradicts the target. The others route by the target.
      assert.equal(
        await raw(strict, absolute, "Host: other.test", "Connection: close"),
        program === "HAProxy" ? "400" : "api",
      );
    });

    await t.test("never lets a fragment hide a path from its route", async () => {
      const response = await sendRaw(
        strict,
        "GET /api#x HTTP/1.1",
        "Host: shop.example.com",
        "Connection: close",
      );

      assert.equal(responderOf(response), program === "nginx" ? "api" : "400");
    });

    await t.test("does not route by SNI when a request has no host", async () => {
      const socket = connectTls({
        host: "127.0.0.1",
        port: secure,
        servername: "shop.example.com",
        rejectUnauthorized: false,
      });
      socket.write("GET /api HTTP/1.0\r\n\r\n");

      assert.match(await text(socket), /"cluster":"other"/);
    });

    await t.test("routes HTTP/2 by :authority", async (t) => {
      const session = connectHttp2(`https://127.0.0.1:${secure}`, { rejectUnauthorized: false });
      t.after(() => session.destroy());

      const body = await text(session.request({ ":authority": "Shop.example.com:443", ":path": "/api/1" }));

      assert.equal((JSON.parse(body) as Received).cluster, "api");
      const stripped = await text(session.request({ ":authority": "strip.test", ":path": "/api?a" }));
      assert.equal((JSON.parse(stripped) as Received).url, "/?a");
    });

    await t.test("passes on request bodies, a node's error status and WebSockets", async () => {
      const headers = { host: "shop.example.com" };
      for (const method of ["POST", "PUT"]) {
        const response = await send(strict, { method, path: "/api", headers, body: method });
        const { cluster, body } = JSON.parse(response.body) as Received;
        assert.deepEqual([cluster, body], ["api", method]);
      }
      assert.equal((await send(strict, { path: "/502", headers })).status, 502);
      assert.equal(
        (await send(strict, { method: "PUT", headers: { host: "down.test" }, body: "1" })).status,
        503,
      );

      const socket = new WebSocket(`ws://127.0.0.1:${strict}/api/events`, { headers });
      const [greeting] = (await once(socket, "message")) as [Buffer];
      socket.terminate();
      assert.equal(String(greeting), "api /api/events");
    });

    await t.test("chooses the certificate by SNI", async () => {
      for (const [servername, name] of HANDSHAKES)
        assert.equal(await certificateName(secure, servername), `DNS:${name}`, servername);
      // Only Envoy compares the SNI case-sensitively.
      const mixedCase = program === "Envoy" ? "*.example.com" : "shop.example.com";
      assert.equal(await certificateName(secure, "SHOP.example.com"), `DNS:${mixedCase}`);
      assert.equal(await certificateName(single, "shop.example.com"), "DNS:first.example.com");
    });

    await t.test("serves a routed cluster through a frontend of its own as well", async () => {
      assert.equal(responderOf(await send(plain, { path: "/api" })), "shop");
    });
  });
}

function responderOf({ status, body }: ConformanceResponse): string {
  return status === 200 ? (JSON.parse(body) as Received).cluster : String(status);
}

function deliveryOf({ status, body }: ConformanceResponse): string {
  if (status !== 200) return String(status);
  const { cluster, url } = JSON.parse(body) as Received;
  return `${cluster} ${url}`;
}

async function certificateName(port: number, servername: string): Promise<string | undefined> {
  const socket = connectTls({ host: "127.0.0.1", port, servername, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  const name = socket.getPeerCertificate().subjectaltname;
  socket.destroy();
  return name;
}

async function startRouting(t: TestContext, program: ProxyProgram) {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const folder = await temporaryFolder(t);
  const certificates = await Promise.all(
    CERTIFICATES.map(async (name, index) => {
      const { cert, key } = authority.issue([`DNS:${name}`]);
      const file = join(folder, `${index}.pem`);
      await writeFile(file, cert + key);
      return { file, hosts: [name] };
    }),
  );
  const startNode = async (cluster: string): Promise<NodeSlice> => {
    const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const { url = "", headers } = request;
      const forwarded = `${String(headers["x-forwarded-for"])} ${String(headers["x-forwarded-proto"])}`;
      const received: Received = {
        cluster,
        url,
        host: headers.host ?? "",
        forwarded,
        body: await text(request),
      };
      if (url === "/502") response.statusCode = 502;
      response.end(JSON.stringify(received));
    };
    const isTls = cluster === "tls";
    const server = isTls ? createHttpsServer(authority.issue(["DNS:tls.test"])) : createServer();
    server.on(
      "request",
      (request: IncomingMessage, response: ServerResponse) => void respond(request, response),
    );
    new WebSocketServer({ server }).on("connection", (socket, { url }) =>
      socket.on("error", () => {}).send(`${cluster} ${url}`),
    );
    const { address } = await listenForTest(t, server);
    const attributes = isTls ? { ssl: true, verify: "none" } : {};
    return nodeSlice(`127.0.0.1:${address.kind === "tcp" ? address.port : 0}`, { attributes });
  };
  const shop = await startNode("shop");
  const nodes: Record<string, readonly NodeSlice[]> = {
    shop: [shop],
    empty: [],
    down: [{ ...shop, place: "out" }],
    retry: [nodeSlice(`127.0.0.1:${await freePort()}`), shop],
  };
  for (const name of ["Shop", "api", "wild", "static", "other", "tls"]) nodes[name] = [await startNode(name)];

  const ports = await freePorts(6);
  const [strict = 0, lenient = 0, secure = 0, single = 0, plain = 0, rewriting = 0] = ports;
  const frontends = {
    // The name of a frontend with routes selects neither a cluster nor a host.
    api: { bind: `127.0.0.1:${strict}`, routes: ROUTES },
    "shop.example.com": {
      bind: [`127.0.0.1:${lenient}`, `127.0.0.1:${secure} ssl alpn h2,http/1.1`],
      routes: ROUTES,
      cluster: "other",
      certificates,
    },
    single: { bind: `127.0.0.1:${single} ssl crt ${certificates[0]?.file}`, routes: ROUTES },
    rewriting: { bind: `127.0.0.1:${rewriting}`, routes: ROUTES, options: REWRITES[program] },
    shop: { bind: `127.0.0.1:${plain}` },
  };
  const file = {
    clusters: Object.fromEntries(Object.keys(nodes).map((name) => [name, { type: "http" }])),
    balancers: { edge: { type: program.toLowerCase(), mode: "file", frontends } },
  };
  const balancer = parseConfigText(JSON.stringify(file), "routes.yaml", {}).replicated.balancers["edge"];
  assert.ok(balancer);
  const clusters = balancer.clusters.map((name) => clusterSlice(nodes[name] ?? [], { name }));
  await startRendered(t, program, viewOf(balancer, clusters), { ports });
  return { strict, lenient, secure, single, plain, rewriting };
}
