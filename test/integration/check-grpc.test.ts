import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { test, type TestContext } from "node:test";
import {
  Metadata,
  Server,
  ServerCredentials,
  logVerbosity,
  setLogVerbosity,
  status,
  type ServerUnaryCall,
  type sendUnaryData,
} from "@grpc/grpc-js";
import { HealthImplementation } from "grpc-health-check";
import type { HealthCheck } from "../../agent/checks/check.js";
import { evaluateCallError } from "../../agent/checks/grpc/grpc-status.js";
import { createLazyGrpcCheck } from "../../agent/checks/grpc/lazy-check.js";
import { createTcpCheck } from "../../agent/checks/tcp.js";
import type { JsonObject } from "../../common/config/json.js";
import { parseAddress } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { makeCheck, runOnce, summary } from "../support/check-context.js";
import { startFakeServer } from "../support/fake-server.js";
import { freePort } from "../support/free-port.js";
import { until } from "../support/until.js";

/** Long enough for a responsive server on a busy machine. */
const TIMEOUT_MS = 2_000;

function check(
  t: TestContext,
  port: number,
  options: JsonObject = {},
  onConnectionLost?: () => void,
): HealthCheck {
  return makeCheck(t, createLazyGrpcCheck, {
    type: "grpc",
    address: parseAddress(`127.0.0.1:${port}`),
    options,
    timeoutMs: TIMEOUT_MS,
    onConnectionLost,
  });
}

const run = (checker: HealthCheck): Promise<Observation> => runOnce(checker, TIMEOUT_MS);

type Serving = { readonly port: number; readonly health: HealthImplementation; readonly server: Server };

async function serve(
  t: TestContext,
  options: { port?: number; credentials?: ServerCredentials } = {},
): Promise<Serving> {
  const server = new Server();
  const health = new HealthImplementation({ "": "SERVING", ready: "SERVING" });
  health.addToServer(server);
  const port = await listen(
    server,
    options.port ?? 0,
    options.credentials ?? ServerCredentials.createInsecure(),
  );
  atEnd(t, () => server.forceShutdown());
  return { port, health, server };
}

function listen(server: Server, port: number, credentials: ServerCredentials): Promise<number> {
  return new Promise((resolve, reject) => {
    server.bindAsync(`127.0.0.1:${port}`, credentials, (error, bound) =>
      error === null ? resolve(bound) : reject(error),
    );
  });
}

test("the health service's status determines the result, for the whole server and for one service", async (t) => {
  const { port, health } = await serve(t);
  const whole = check(t, port);
  const one = check(t, port, { service: "ready" });

  assert.equal(summary(await run(whole)), "passed");
  assert.equal(summary(await run(one)), "passed");
  health.setStatus("ready", "NOT_SERVING");
  assert.equal(summary(await run(one)), "failed/notServing");
  assert.equal(summary(await run(whole)), "passed");
  assert.equal(summary(await run(check(t, port, { service: "nobody" }))), "failed/notServing");
});

test("a closed port fails as refused, and a server that comes back passes in the next run", async (t) => {
  const port = await freePort();
  const checker = check(t, port);
  for (let index = 0; index < 5; index++) assert.equal(summary(await run(checker)), "failed/refused");

  const { server } = await serve(t, { port });
  assert.equal(summary(await run(checker)), "passed");

  server.forceShutdown();
  assert.match(summary(await run(checker)), /^failed\/(refused|closed|reset)$/);
  assert.equal(summary(await run(checker)), "failed/refused");
});

test("the loss of an idle connection is reported", async (t) => {
  const { port, server } = await serve(t);
  let losses = 0;
  const checker = check(t, port, {}, () => losses++);
  assert.equal(summary(await run(checker)), "passed");

  server.forceShutdown();

  await until(() => losses > 0, "the loss is reported");
  assert.equal(losses, 1);
});

test("a server without the health service is up, and a warning says what to do", async (t) => {
  const server = new Server();
  const port = await listen(server, 0, ServerCredentials.createInsecure());
  atEnd(t, () => server.forceShutdown());

  const observed = await run(check(t, port));

  assert.equal(observed.outcome, "passed");
  assert.match("warnings" in observed ? (observed.warnings?.join() ?? "") : "", /Add that service/);
});

test("a silent server times out, and overlapping runs each settle", async (t) => {
  const silent = await startFakeServer((socket) => socket.resume());
  atEnd(t, () => silent.stop());
  const checker = check(t, silent.port);

  const observed = await Promise.all([run(checker), run(checker)]);

  assert.deepEqual(observed.map(summary), ["failed/timedOut", "failed/timedOut"]);
});

test("an HTTP/1 server fails the gRPC check", async (t) => {
  const http = createServer((_request, response) => response.end("hello"));
  await new Promise<void>((resolve) => http.listen(0, "127.0.0.1", resolve));
  atEnd(t, () => {
    http.closeAllConnections();
    http.close();
  });
  const address = http.address();

  const observed = await run(check(t, typeof address === "object" && address !== null ? address.port : 0));

  assert.equal(observed.outcome, "failed");
});

test("metadata and authority reach the server", async (t) => {
  const server = new Server();
  const received: Record<string, unknown> = {};
  server.register(
    "/grpc.health.v1.Health/Check",
    (call: ServerUnaryCall<Buffer, Buffer>, callback: sendUnaryData<Buffer>) => {
      received.token = call.metadata.get("authorization")[0];
      received.host = call.getHost();
      callback(null, Buffer.from([0x08, 0x01]));
    },
    (value: Buffer) => value,
    (value: Buffer) => value,
    "unary",
  );
  const port = await listen(server, 0, ServerCredentials.createInsecure());
  atEnd(t, () => server.forceShutdown());
  const checker = check(t, port, { metadata: { authorization: "Bearer abc" }, authority: "duck.test" });

  assert.equal(summary(await run(checker)), "passed");
  assert.deepEqual(received, { token: "Bearer abc", host: "duck.test" });
});

test("TLS is verified", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const { cert, key } = authority.issue(["DNS:duck.test", "IP:127.0.0.1", "IP:192.0.2.7"]);
  const pair = { cert_chain: Buffer.from(cert), private_key: Buffer.from(key) };
  const { port } = await serve(t, { credentials: ServerCredentials.createSsl(null, [pair]) });
  const trusted = { ca_file: authority.caFile };

  assert.equal(summary(await run(check(t, port, { tls: trusted }))), "passed");
  assert.equal(
    summary(await run(check(t, port, { tls: { ...trusted, server_name: "duck.test" } }))),
    "passed",
  );
  assert.equal(summary(await run(check(t, port, { tls: { skip_verify: true } }))), "passed");
  assert.equal(summary(await run(check(t, port, { tls: true }))), "failed/tls");
  for (const [name, expected] of [
    ["192.0.2.7", "passed"],
    ["192.0.2.8", "failed/tls"],
  ] as const) {
    const options = { tls: { ...trusted, server_name: name } };
    const address = parseAddress(`127.0.0.1:${port}`);
    const tcp = makeCheck(t, createTcpCheck, { type: "tcp", address, options, timeoutMs: TIMEOUT_MS });
    for (const checker of [check(t, port, options), tcp]) assert.equal(summary(await run(checker)), expected);
  }
  // Node's message repeats the name, but the error's code decides.
  for (const name of ["other.test", "EMFILE.test"])
    assert.equal(
      summary(await run(check(t, port, { tls: { ...trusted, server_name: name } }))),
      "failed/tls",
    );
});

test("an IP address is never sent as the TLS server name, which Node warns about", async (t) => {
  const hellos: string[] = [];
  const server = await startFakeServer((socket) =>
    socket.once("data", (hello) => {
      hellos.push(hello.toString("latin1"));
      socket.destroy();
    }),
  );
  atEnd(t, () => server.stop());

  await run(check(t, Number(server.addr.split(":")[1]), { tls: true }));

  assert.notEqual(hellos.length, 0);
  assert.equal(hellos.join().includes("127.0.0.1"), false);
});

test("a server's own UNAVAILABLE means that it is not serving, whatever error it quotes", async (t) => {
  let [details, sendsHeaders] = ["", false];
  const server = new Server();
  const unchanged = (bytes) => bytes;
  const respond = (call, callback) => {
    if (sendsHeaders) call.sendMetadata(new Metadata());
    callback({ code: status.UNAVAILABLE, details });
  };
  server.register("/grpc.health.v1.Health/Check", respond, unchanged, unchanged, "unary");
  atEnd(t, () => server.forceShutdown());
  const checker = check(t, await listen(server, 0, ServerCredentials.createInsecure()));

  for (sendsHeaders of [false, true])
    for (details of [
      "DATABASE ERROR",
      "write failed: ENOSPC",
      "EIO",
      "db: connect ECONNREFUSED 192.0.2.5:5432",
      "No connection established. Last error: Error: connect EMFILE 192.0.2.5:1",
      "Name resolution failed for target dns:db: EAI_AGAIN",
      "upstream connect error",
    ])
      assert.equal(summary(await run(checker)), "failed/notServing", details);
});

/** For responses that a grpc-js server cannot send. */
async function startHttp2Server(t, respond) {
  const server = createHttp2Server().on("stream", (stream) => {
    stream.on("error", () => undefined).resume();
    respond(stream);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => void server.close());
  return server;
}

test("a draining server's own UNAVAILABLE means that it is not serving", async (t) => {
  let details = "";
  const server = await startHttp2Server(t, (stream) => {
    stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "14", "grpc-message": details }));
    stream.session.goaway(0, stream.id);
    setTimeout(() => stream.end(), 50);
  });
  const checker = check(t, server.address().port);

  for (details of ["write failed: ENOSPC", "db: connect ECONNREFUSED 192.0.2.5:5432", "db: read ECONNRESET"])
    assert.equal(summary(await run(checker)), "failed/notServing", details);
});

test("a server's malformed headers put no raw line into the log", async (t) => {
  const server = await startHttp2Server(t, (stream) => {
    stream.respond({ ":status": 200, "grpc-status": "14", "x-region": "Malmö" }, { endStream: true });
  });
  // The default of grpc-js, which a coordinator in this process may have changed.
  setLogVerbosity(logVerbosity.ERROR);
  const print = t.mock.method(console, "error", () => undefined);

  assert.equal((await run(check(t, server.address().port))).outcome, "failed");
  assert.equal(print.mock.callCount(), 0);
});

for (const ending of ["destroy", "resetAndDestroy"])
  test(`a connection that is lost after the headers is no response (${ending})`, async (t) => {
    let socket;
    const server = await startHttp2Server(t, (stream) => {
      stream.respond({ ":status": 200, "content-type": "application/grpc" });
      // The reply to a ping proves that the client has the headers.
      setImmediate(() => stream.session.ping(() => socket[ending]()));
    });
    server.on("connection", (accepted) => (socket = accepted));

    assert.match(summary(await run(check(t, server.address().port))), /^failed\/(closed|reset)$/);
  });

test("the observer's lack of file descriptors is no evidence against the server", () => {
  const details = "No connection established. Last error: Error: connect EMFILE 127.0.0.1:1";
  const error = Object.assign(new Error(details), {
    code: status.UNAVAILABLE,
    details,
    metadata: new Metadata(),
  });

  assert.equal(summary({ ...evaluateCallError(error, ""), latencyMs: 0 }), "inconclusive/internal");
});

for (const [bytes, reason, detail] of [
  [[], "notServing", /^the server reports UNKNOWN$/],
  [[0x08, 2], "notServing", /^the server reports NOT_SERVING$/],
  [[0x08, 3], "notServing", /^the server is not registered \(SERVICE_UNKNOWN\)$/],
  // Field 2 is unknown and is skipped.
  [[0x12, 1, 0x78, 0x08, 2], "notServing", /^the server reports NOT_SERVING$/],
  [[0x08, 9], "protocol", /the health service returned an unknown status: 9$/],
  [[0x08], "protocol", /the response is not a valid HealthCheckResponse$/],
  [[0x0f], "protocol", /the response is not a valid HealthCheckResponse$/],
] as const) {
  test(`the response bytes [${bytes.join(", ")}] fail the check as ${reason}`, async (t) => {
    const server = new Server();
    const respond = (_call: unknown, callback: sendUnaryData<Buffer>): void =>
      callback(null, Buffer.from(bytes));
    const same = (value: Buffer): Buffer => value;
    server.register("/grpc.health.v1.Health/Check", respond, same, same, "unary");
    const port = await listen(server, 0, ServerCredentials.createInsecure());
    atEnd(t, () => server.forceShutdown());

    const seen = await run(check(t, port));

    assert.equal(summary(seen), `failed/${reason}`);
    assert.match("detail" in seen ? seen.detail : "", detail);
  });
}
