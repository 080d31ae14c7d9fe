/** The cases of the conformance test: the traffic that each sends, and its expected outcome. */
import { once } from "node:events";
import type { IncomingMessage, OutgoingHttpHeaders } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { text } from "node:stream/consumers";
import { WebSocket } from "ws";

import { counted } from "../../../common/text/plural.js";
import { until } from "../until.js";
import { exchange, openRequest, outcomeOf, responseOf, send, sendRaw } from "./client.js";
import type { ConformanceRequest } from "./client.js";
import type { EchoedRequest, Sites } from "./sites.js";

export type ConformanceSetup = Omit<Sites, "sites"> & {
  readonly ports: Readonly<Record<SiteName, number>>;
  /** Ports of a second load balancer, whose response timeout is shortened. */
  readonly impatient: Readonly<Record<"web" | "webSockets" | "rpc" | "redis" | "tcp", number>>;
};
type SiteName = keyof Sites["sites"];
type Run = (setup: ConformanceSetup) => Promise<string>;

/** Marks a case whose outcome depends on the proxy. The table in the docs has a row with the case's title. */
export const DIFFERS = null;

const PASSES = "passes";
const kilobytes = (count: number): string => "x".repeat(count * 1_000);
const LARGE_BODY = kilobytes(5_000);
const passesIf = (isIntact: boolean): string => (isIntact ? PASSES : "dropped");
const numbered = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`x-${at}`, "1"]));
const offer = (upgrade: string) => ({ connection: "Upgrade", upgrade });
const forwardedFor = ({ headers }: EchoedRequest) => String(headers["x-forwarded-for"]).replaceAll(" ", "");
const forwardedProto = ({ headers }: EchoedRequest) => headers["x-forwarded-proto"];
const bodyBytes = (received: EchoedRequest) => received.bodyBytes;

/** A title, the outcome expected from all three proxies, and a function that sends the traffic. */
export type ConformanceCase = readonly [string, string | typeof DIFFERS, Run];

export const CASES: readonly ConformanceCase[] = [
  ["Request with a 14 KB cookie", PASSES, requestHeaders({ cookie: kilobytes(14) })],
  ["Request with a 20 KB cookie", DIFFERS, requestHeaders({ cookie: kilobytes(20) })],
  [
    "Request with three 10 KB headers",
    DIFFERS,
    requestHeaders({ a: kilobytes(10), b: kilobytes(10), c: kilobytes(10) }),
  ],
  ["Request with 90 headers", PASSES, requestHeaders(numbered(90))],
  ["Request with 150 headers", DIFFERS, requestHeaders(numbered(150))],
  ["Request header with `_` in its name", PASSES, requestHeaders({ api_key: "1" })],
  ["Request header with `.` in its name", DIFFERS, requestHeaders({ "api.key": "1" })],
  ["Host with a port", PASSES, requestHeaders({ host: "Shop.example:8443" })],
  ["Response with 14 KB of cookies", PASSES, responseHeaders({ "set-cookie": Array(7).fill(kilobytes(2)) })],
  [
    "Response with 20 KB of cookies",
    DIFFERS,
    responseHeaders({ "set-cookie": Array(10).fill(kilobytes(2)) }),
  ],
  ["Response with 90 headers", PASSES, responseHeaders(numbered(90))],
  ["Response with 150 headers", DIFFERS, responseHeaders(numbered(150))],
  ["The node's `Server` header", DIFFERS, responseHeaders({ server: "shop" })],
  ["Redirect to the cluster's name", PASSES, responseHeaders({ location: "http://web/login" }, 302)],

  ["URL of 14 KB", PASSES, path(`/?q=${kilobytes(14)}`)],
  ["Path with double slashes", PASSES, path("//a//b/")],
  ["Path with escapes", PASSES, path("/a%2Fb%2f%20%25?c=%2F+|")],
  ["Path with dot segments", PASSES, path("/a/./b/../c")],
  ["Path with escapes in a PUT", PASSES, path("//a%2Fb/../c?d", "PUT")],
  ["Path that leaves the root, such as `/../a`", DIFFERS, path("/../a")],

  ["HTTP/1.0", "shop", raw("web", ["GET / HTTP/1.0", "Host: shop"], ({ headers }) => headers.host)],
  ["HTTP/1.0 without Host", "/a", raw("web", ["GET /a HTTP/1.0"], ({ url }) => url)],

  ["X-Forwarded-For", "127.0.0.1", received("web", {}, forwardedFor)],
  [
    "X-Forwarded-For from the client",
    "192.0.2.1,127.0.0.1",
    received("web", { headers: { "x-forwarded-for": "192.0.2.1" } }, forwardedFor),
  ],
  [
    "The client sends `X-Forwarded-For`",
    DIFFERS,
    received("web", { headers: { "x-forwarded-for": "192.0.2.1" } }, ({ rawHeaders }) =>
      counted(rawHeaders.filter((name) => /^x-forwarded-for$/i.test(name)).length, "header line"),
    ),
  ],
  [
    "X-Forwarded-For with the PROXY protocol",
    "192.0.2.1,192.0.2.7",
    raw(
      "proxied",
      [
        "PROXY TCP4 192.0.2.7 192.0.2.8 1000 80",
        "GET / HTTP/1.0",
        "Host: shop",
        "X-Forwarded-For: 192.0.2.1",
      ],
      forwardedFor,
    ),
  ],
  ["X-Forwarded-Proto", "http", received("web", {}, forwardedProto)],
  ["X-Forwarded-Proto on a TLS frontend", "https", received("https", { isTls: true }, forwardedProto)],
  [
    "X-Forwarded-Proto from the client",
    "https",
    received("web", { headers: { "x-forwarded-proto": "https" } }, forwardedProto),
  ],

  ["Upgrade to TLS, declined", "/", received("web", { headers: offer("TLS/1.2") }, ({ url }) => url)],
  [
    "Upgrade with several offers, declined",
    "/",
    received("web", { headers: offer("HTTP/2.0, IRC/6.9, ws") }, ({ url }) => url),
  ],
  [
    "Upgrade to h2c in a POST, declined",
    "4",
    received(
      "web",
      {
        method: "POST",
        body: "body",
        headers: { connection: "Upgrade, HTTP2-Settings", upgrade: "h2c", "http2-settings": "AAMAAABk" },
      },
      bodyBytes,
    ),
  ],
  ["Upgrade to WebSocket, declined with 401", "401 with body", declinedWebSocket(401)],
  ["The node declines a WebSocket with a redirect", DIFFERS, declinedWebSocket(302)],
  ["Upgrade to h2c, which the node would accept", "offer removed", acceptedUpgrade("h2c")],
  ["WebSocket that is idle for longer than the response timeout", "hello", webSocketEcho],
  ["`Upgrade` to other protocols, such as SPDY", DIFFERS, acceptedUpgrade("SPDY/3.1")],

  ["Upload of 5 MB", "5000000", received("web", { method: "POST", body: LARGE_BODY }, bodyBytes)],
  [
    "Chunked upload of 5 MB",
    "5000000",
    received(
      "web",
      { method: "PUT", body: LARGE_BODY, headers: { "transfer-encoding": "chunked" } },
      bodyBytes,
    ),
  ],
  ["Upload that is streamed", "first part", streamedUpload],
  [
    "Upload with Expect: 100-continue",
    "4",
    async ({ ports }) => {
      const request = openRequest(ports.web, { method: "POST", headers: { expect: "100-continue" } });
      return outcomeOf(await responseOf(request.on("continue", () => request.end("body"))), bodyBytes);
    },
  ],
  [
    "`Expect: 100-continue` is answered by",
    DIFFERS,
    received("web", { method: "POST", body: "body", headers: { expect: "100-continue" } }, ({ headers }) =>
      headers.expect === undefined ? "the load balancer" : "the node",
    ),
  ],
  ["Server-sent events", "data: 1\n\n", serverSentEvent],
  ["The node does not respond", DIFFERS, silentNode],

  ["GET to a node that refuses connections", "retried", refused("GET")],
  ["POST to a node that refuses connections", "retried", refused("POST")],
  ["PUT or DELETE to a node that refuses connections", DIFFERS, refused("PUT", "DELETE")],
  ["The node closes the connection during a GET", DIFFERS, aborted("GET")],
  [
    "The node closes the connection during a POST, PUT, PATCH or DELETE",
    DIFFERS,
    aborted("POST", "PUT", "PATCH", "DELETE"),
  ],

  ["TLS to nodes with different names, one of them down", "SNI a.test, SNI b.test", sniAt("names")],
  ["TLS to an IP address, with server_name in the check", "SNI a.test", sniAt("serverName")],
  ["TLS with another name in the check's URL", "SNI a.test", sniAt("otherName")],
  ["TLS with the attribute sni", "SNI a.test", sniAt("sniAttribute")],
  ["TLS with the attribute verifyhost", "SNI a.test", sniAt("verifyHost")],
  ["TLS with a client certificate", "SNI a.test", sniAt("clientCertificate")],
  ["TLS with verify: none", "SNI b.test", sniAt("unverified")],
  ["TLS with a certificate for another name", "fails", tlsOutcome("wrongName")],
  [
    "`ssl`, a certificate for another name, and checks with `skip_verify`",
    DIFFERS,
    tlsOutcome("unverifiedChecks"),
  ],
  ["`ssl`, a certificate for another name, and checks without TLS", DIFFERS, tlsOutcome("plainChecks")],
  ["`ssl` with verification, but no name to verify", DIFFERS, tlsOutcome("nameless")],
  [
    "`ssl` on only some nodes of a cluster",
    DIFFERS,
    async (setup) => ((await sniAt("mixed")(setup)).includes("SNI a.test") ? PASSES : "ignored"),
  ],
  ["gRPC with TLS and 12 KB of metadata", "SNI a.test, http", grpcCall],
  [
    "`ssl` in TCP mode",
    DIFFERS,
    async ({ ports }) => ((await exchange(ports.tlsTcp, "hello\n")) === "SNI a.test" ? PASSES : "ignored"),
  ],

  [
    "TCP client that closes its sending side",
    "response",
    ({ ports }) => exchange(ports.tcp, "request", { halfCloses: true }),
  ],
];

function received(
  site: SiteName,
  request: ConformanceRequest,
  describe: (received: EchoedRequest) => unknown,
): Run {
  return async ({ ports }) => outcomeOf(await send(ports[site], request), describe);
}

function raw(site: SiteName, lines: readonly string[], describe: (received: EchoedRequest) => unknown): Run {
  return async ({ ports }) => outcomeOf(await sendRaw(ports[site], ...lines), describe);
}

function path(url: string, method = "GET"): Run {
  return received("web", { path: url, method }, (seen) => (seen.url === url ? PASSES : seen.url));
}

function contains(actual: OutgoingHttpHeaders, expected: OutgoingHttpHeaders): boolean {
  return Object.entries(expected).every(([name, value]) => String(actual[name]) === String(value));
}

function requestHeaders(headers: OutgoingHttpHeaders): Run {
  return received("web", { headers }, (seen) => passesIf(contains(seen.headers, headers)));
}

function responseHeaders(headers: OutgoingHttpHeaders, status = 200): Run {
  return async ({ ports, handlers }) => {
    handlers.set("/headers", (_, response) => response.writeHead(status, headers).end());
    const response = await send(ports.web, { path: "/headers" });
    return response.status === status
      ? passesIf(contains(response.headers, headers))
      : String(response.status);
  };
}

/** The node accepts every upgrade request that reaches it. */
function acceptedUpgrade(protocol: string): Run {
  return async ({ ports }) => {
    const response = await send(ports.upgrading, { headers: offer(protocol) });
    return response.status === 101 ? PASSES : outcomeOf(response, () => "offer removed");
  };
}

function declinedWebSocket(status: number): Run {
  return async ({ ports, handlers }) => {
    handlers.set("/declined", (_, response) => response.writeHead(status).end("reason"));
    const headers = { ...offer("WebSocket"), "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA==" };
    const response = await send(ports.web, { path: "/declined", headers });
    return `${response.status} ${response.body === "reason" ? "with" : "without"} body`;
  };
}

async function webSocketEcho(setup: ConformanceSetup): Promise<string> {
  // On a busy machine, the handshake itself can exceed the short timeout.
  const socket = await until(() => {
    const attempt = new WebSocket(`ws://127.0.0.1:${setup.impatient.webSockets}/`);
    return once(attempt, "open").then(
      () => attempt,
      () => false as const,
    );
  }, "an open WebSocket");
  await silentNode(setup);
  socket.send("hello");
  const [message] = (await once(socket, "message")) as [Buffer];
  socket.terminate();
  return message.toString();
}

/** The request never ends, so a load balancer that buffers it delivers nothing. */
function streamedUpload({ ports, handlers }: ConformanceSetup): Promise<string> {
  return new Promise((resolve) => {
    const request = openRequest(ports.web, { method: "POST", path: "/upload" });
    handlers.set("/upload", (incoming) =>
      incoming.once("data", (chunk: Buffer) => {
        resolve(chunk.toString());
        request.destroy();
      }),
    );
    request.write("first part");
  });
}

/** The response never ends, so a load balancer that buffers it delivers nothing. */
async function serverSentEvent({ ports, handlers }: ConformanceSetup): Promise<string> {
  handlers.set("/events", (_, response) =>
    response.writeHead(200, { "content-type": "text/event-stream" }).write("data: 1\n\n"),
  );
  const request = openRequest(ports.web, { path: "/events" }).end();
  const [response] = (await once(request, "response")) as [IncomingMessage];
  const [chunk] = (await once(response, "data")) as [Buffer];
  response.destroy();
  return chunk.toString();
}

/** Returns once the shortened response timeout has passed. */
export async function silentNode({ impatient, handlers }: ConformanceSetup): Promise<string> {
  let deliveries = 0;
  handlers.set("/silent", () => deliveries++);
  const { status } = await send(impatient.web, { path: "/silent" });
  return deliveries > 1 ? `${status}, retried` : String(status);
}

/** The distinct outcomes of enough requests to reach every node of a site. */
export async function distinctOutcomes(attempt: () => Promise<string>): Promise<readonly string[]> {
  const outcomes = new Set<string>();
  for (let count = 0; count < 6; count++) outcomes.add(await attempt());
  return [...outcomes].sort();
}

export function forEachMethod(
  methods: readonly string[],
  run: (method: string, setup: ConformanceSetup) => Promise<string>,
): Run {
  return async (setup) => {
    const outcomes = new Set<string>();
    for (const method of methods) outcomes.add(await run(method, setup));
    return [...outcomes].join(" or ");
  };
}

function refused(...methods: readonly string[]): Run {
  return forEachMethod(methods, async (method, { ports }) => {
    const statuses = await distinctOutcomes(async () =>
      String((await send(ports.refusing, { method })).status),
    );
    return statuses.find((status) => status !== "200") ?? "retried";
  });
}

function aborted(...methods: readonly string[]): Run {
  return forEachMethod(methods, async (method, { ports, handlers }) => {
    let deliveries = 0;
    handlers.set("/abort", (request, response) =>
      deliveries++ === 0 ? request.socket.destroy() : response.end(),
    );
    const status = await send(ports.web, { method, path: "/abort" }).then(
      (response) => String(response.status),
      () => "closed",
    );
    return deliveries > 1 ? "retried" : status;
  });
}

function sniAt(site: SiteName): Run {
  return async (setup) =>
    (await distinctOutcomes(() => received(site, {}, ({ sni }) => `SNI ${sni}`)(setup))).join(", ");
}

function tlsOutcome(site: SiteName): Run {
  return async ({ ports }) => ((await send(ports[site])).status === 200 ? PASSES : "fails");
}

async function grpcCall({ ports }: ConformanceSetup): Promise<string> {
  const session = connectHttp2(`http://127.0.0.1:${ports.grpc}`);
  try {
    const headers = {
      ":method": "POST",
      ":path": "/a.B/C",
      "content-type": "application/grpc",
      te: "trailers",
    };
    return await text(session.request(headers).end());
  } finally {
    session.destroy();
  }
}
