/**
 * The private or undocumented parts of Node and grpc-js that the source depends on. Most of that code falls back
 * silently when a name disappears, so an upgrade must fail here instead. Each group names the code to adapt.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { connect as connectHttp2, createServer as createHttp2Server } from "node:http2";
import type { ClientHttp2Stream } from "node:http2";
import { createRequire } from "node:module";
import { connect, createServer } from "node:net";
import type { AddressInfo, Server as NetServer, Socket } from "node:net";
import { dirname, join } from "node:path";
import { Duplex } from "node:stream";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { fileURLToPath } from "node:url";
import { Client, credentials, Server, ServerCredentials, ServerInterceptingCall } from "@grpc/grpc-js";
import { V8_FLAGS, V8_FLAGS_BY_LOAD } from "../common/daemon/tune-v8.js";
import { createGrpcCheck } from "../agent/checks/grpc.js";
import type { JsonObject } from "../common/config/json.js";
import { assertCanListen } from "../common/grpc/server.js";
import { parseAddress } from "../common/model/address.js";
import { applyHttp2Workarounds } from "../common/net/http2-workarounds.js";
import { atEnd } from "./support/at-end.js";
import { createAuthority } from "./support/certificates.js";
import { makeCheck, runOnce, summary } from "./support/check-context.js";
import { freePort } from "./support/free-port.js";
import { until } from "./support/until.js";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const METHOD = "/test/Talk";
const HEADERS = { ":method": "POST", ":path": METHOD, "content-type": "application/grpc" };
const same = (bytes: Buffer): Buffer => bytes;

describe("HeldMessages and the gRPC gate", () => {
  test("an intercepted call exposes its HTTP/2 stream and the encoding of its request", async (t) => {
    const { intercepted } = await startCall(t, { "grpc-encoding": "gzip" });

    assert.ok(intercepted.stream instanceof Duplex);
    assert.equal(typeof intercepted.stream.close, "function");
    assert.equal(intercepted.incomingEncoding, "gzip");
  });

  test("an intercepted call exposes the parts of an incomplete message", async (t) => {
    const { intercepted, request } = await startCall(t);

    request.write(frame("abcde").subarray(0, -2));

    await until(() => intercepted.decoder.readMessageRemaining === 2, "two bytes are missing");
    assert.equal(Buffer.concat(intercepted.decoder.readPartialMessage).toString(), "abc");
  });

  test("an intercepted call exposes the messages that the handler has not asked for", async (t) => {
    const { intercepted, request, handled } = await startCall(t);

    // More than the handler's stream buffers.
    request.write(Buffer.concat(Array.from({ length: 40 }, () => frame("abc"))));

    await until(
      () => handled.readableLength >= handled.readableHighWaterMark,
      "the handler's buffer is full",
    );
    assert.ok(intercepted.readQueue.length > 0);
    assert.deepEqual(intercepted.readQueue.at(-1).compressedMessage, frame("abc"));
    assert.deepEqual([...handled.readableBuffer].at(-1), Buffer.from("abc"));
  });

  test("a handler's stream exposes the responses that wait to be written", async (t) => {
    const { handled } = await startCall(t);

    handled.cork();
    handled.write(Buffer.from("abc"));

    assert.deepEqual(handled.writableBuffer[0].chunk, Buffer.from("abc"));
  });

  test("an interceptor and the handler get the same Metadata object", async (t) => {
    const { metadata, handled } = await startCall(t);

    assert.equal(handled.metadata, metadata);
  });
});

describe("applyHttp2Workarounds", () => {
  test("finds the stream and session handles of a grpc-js client and server", async (t) => {
    const register = t.mock.method(FinalizationRegistry.prototype, "register");
    applyHttp2Workarounds();
    const server = new Server();
    server.register(METHOD, (_call, respond) => respond(null, Buffer.alloc(0)), same, same, "unary");
    const client = new Client(`ipv4:127.0.0.1:${await bind(t, server)}`, credentials.createInsecure(), {
      "grpc.enable_http_proxy": 0,
    });
    atEnd(t, () => client.close());

    await new Promise((resolve) => client.makeUnaryRequest(METHOD, same, same, Buffer.alloc(0), resolve));

    // A map, because the test runner also calls applyHttp2Workarounds, so each pair may be registered twice.
    const held = new Map(register.mock.calls.map(({ arguments: [stream, session] }) => [stream, session]));
    const names = [...held].map((pair) => pair.map((handle) => handle?.constructor.name).join());
    assert.deepEqual(names, ["Http2Stream,Http2Session", "Http2Stream,Http2Session"]);
    for (const stream of held.keys())
      assert.deepEqual([typeof stream.rstStream, typeof stream.onread], ["function", "function"]);
  });
});

describe("the TLS listener", () => {
  for (const isAuthorized of [false, true]) {
    test(`an injected socket with authorized=${isAuthorized} is named by its address, and its certificate is ${isAuthorized ? "exposed" : "hidden"}`, async (t) => {
      const { cert, key } = certificate(t);
      const server = new Server();
      atEnd(t, () => server.forceShutdown());
      const called = new Promise((resolve) => server.register(METHOD, resolve, same, same, "bidi"));
      const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
      let peer = "";
      const options = { cert, key, requestCert: true, rejectUnauthorized: false, ALPNProtocols: ["h2"] };
      const acceptor = createTlsServer(options, (socket) => {
        socket.authorized = isAuthorized;
        peer = `${socket.remoteAddress}:${socket.remotePort}`;
        injector.injectConnection(socket);
      });

      send(t, `https://127.0.0.1:${await listen(t, acceptor)}`, {}, { cert, key, rejectUnauthorized: false });
      const call = await called;

      assert.equal(call.getPeer(), peer);
      assert.equal(call.getAuthContext().sslPeerCertificate?.raw instanceof Buffer, isAuthorized);
    });
  }
});

describe("StreamWorker", () => {
  test("a socket has a handle that can stop reading", async (t) => {
    const server = createServer();
    const client = connect(await listen(t, server), "127.0.0.1");
    const [socket] = (await once(server, "connection")) as [Socket];
    atEnd(t, () => [client, socket].forEach((each) => each.destroy()));

    assert.equal(Reflect.get(socket, "_handle").readStop(), 0);
  });
});

describe("error texts of grpc-js", () => {
  test("a failure to listen contains the system's error code", async (t) => {
    const port = await listen(t, createServer());

    await assert.rejects(assertCanListen({ host: "127.0.0.1", port }), /the address is in use$/);
  });

  test("the gRPC check recognizes a refused connection", async (t) => {
    assert.equal(await check(t, await freePort()), "failed/refused");
  });

  test("the gRPC check recognizes a connection that closes during the call", async (t) => {
    const server = createHttp2Server().on("stream", (stream) => stream.session?.destroy());

    assert.equal(await check(t, await listen(t, server)), "failed/closed");
  });

  test("the gRPC check recognizes a server that does not speak HTTP/2", async (t) => {
    const server = createServer((socket) => {
      socket.on("error", () => undefined).resume();
      socket.write("HTTP/1.1 400 Bad Request\r\n\r\n");
    });

    assert.equal(await check(t, await listen(t, server)), "failed/protocol");
  });

  test("the gRPC check recognizes an untrusted certificate", async (t) => {
    const port = await listen(t, createTlsServer(certificate(t)));

    assert.equal(await check(t, port, { tls: true }), "failed/tls");
  });

  test("the gRPC check recognizes an expired certificate", async (t) => {
    const authority = createAuthority();
    atEnd(t, () => authority.remove());
    const port = await listen(t, createTlsServer(authority.issue(["IP:127.0.0.1"], { days: 0 })));
    const options = { tls: { ca_file: authority.caFile } };

    // The certificate expires in the second in which it was issued.
    await until(async () => (await check(t, port, options)) === "failed/certificateExpiry", "it has expired");
  });

  // Provoking this error would query the host's resolver.
  test("a failed DNS lookup is reported with the text that the gRPC check expects", () => {
    assert.match(grpcSource(), /details: `Name resolution failed/);
  });
});

describe("options that are ignored when unknown", () => {
  test("grpc-js reads every channel option that the source sets", () => {
    const options = productSource().flatMap((text) => [...text.matchAll(/"(grpc(?:-node)?\.\w+)":/g)]);
    const source = grpcSource();

    const unread = options.map(([, name]) => name).filter((name) => !source.includes(`['${name}']`));

    assert.ok(options.length > 0);
    assert.deepEqual(unread, []);
  });

  test("V8 knows every flag that the programs set", () => {
    const source = productSource()
      .filter((text) => text.includes("setFlagsFromString"))
      .join("");
    const permanent = [...source.matchAll(/setFlagsFromString\(["`]--(?:no-)?([a-z-]+)/g)];
    const byLoad = Object.values(V8_FLAGS_BY_LOAD).flatMap(({ idle, busy }) => [...idle, ...busy]);
    const tuning = [...Object.values(V8_FLAGS).flat(), ...byLoad];
    const applied = [...tuning.join(" ").matchAll(/--(?:no-)?([a-z-]+)/g)];
    const known = execFileSync(process.execPath, ["--v8-options"], { encoding: "utf8" });

    const unknown = [...permanent, ...applied].filter(([, name]) => !known.includes(`  --${name} (`));

    assert.ok(permanent.length > 0 && applied.length > 0);
    assert.deepEqual(unknown, []);
  });

  test("an agent queues no work for Maglev's helper threads, which would keep its memory", () => {
    const script = `for (const flag of process.argv.slice(1)) require("node:v8").setFlagsFromString(flag);
      function hot(n) { return (n * 31) % 7; }
      for (let n = 0; n < 5_000_000; n++) hot(n);`;
    const args = ["--trace-opt", "-e", script, "--", ...V8_FLAGS.memory];

    const trace = execFileSync(process.execPath, args, { encoding: "utf8" });

    assert.match(trace, trace.includes("MAGLEV") ? /JSFunction hot .*MAGLEV.*kSynchronous/ : /TURBOFAN/);
    assert.doesNotMatch(trace, /compiling method .*JSFunction hot .*MAGLEV.*kConcurrent/);
  });
});

/** Starts a streaming call whose handler consumes no message. `intercepted` and `handled` are the server's two views of it. */
async function startCall(t: TestContext, headers: Readonly<Record<string, string>> = {}) {
  const seen = { intercepted: undefined, metadata: undefined };
  const server = new Server({
    interceptors: [
      (_method, call) => {
        seen.intercepted = call;
        return new ServerInterceptingCall(call, {
          start: (next) =>
            next({
              onReceiveMetadata: (metadata, pass) => {
                seen.metadata = metadata;
                pass(metadata);
              },
            }),
        });
      },
    ],
  });
  const called = new Promise((resolve) => server.register(METHOD, resolve, same, same, "bidi"));
  const request = send(t, `http://127.0.0.1:${await bind(t, server)}`, headers);
  const handled = await called;
  // grpc-js receives nothing before the first read.
  handled.read(0);
  return { ...seen, handled, request };
}

function send(t: TestContext, url: string, headers: object, options: object = {}): ClientHttp2Stream {
  const session = connectHttp2(url, options).on("error", () => undefined);
  atEnd(t, () => session.destroy());
  return session.request({ ...HEADERS, ...headers }).on("error", () => undefined);
}

/** An uncompressed gRPC message of fewer than 256 bytes. */
function frame(text: string): Buffer {
  return Buffer.concat([Buffer.from([0, 0, 0, 0, text.length]), Buffer.from(text)]);
}

function bind(t: TestContext, server: Server): Promise<number> {
  atEnd(t, () => server.forceShutdown());
  return new Promise((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
}

async function listen(t: TestContext, server: NetServer): Promise<number> {
  atEnd(t, () => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

function certificate(t: TestContext): { readonly cert: string; readonly key: string } {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  return authority.issue(["IP:127.0.0.1"]);
}

async function check(t: TestContext, port: number, options: JsonObject = {}): Promise<string> {
  const address = parseAddress(`127.0.0.1:${port}`);
  return summary(await runOnce(makeCheck(t, createGrpcCheck, { type: "grpc", address, options }), 10_000));
}

function grpcSource(): string {
  return readFiles(dirname(createRequire(import.meta.url).resolve("@grpc/grpc-js")), /\.js$/).join("\n");
}

function productSource(): readonly string[] {
  return ["agent", "common", "coordinator", "modules"].flatMap((folder) =>
    readFiles(join(ROOT, folder), /(?<!\.test)\.ts$/),
  );
}

function readFiles(folder: string, pattern: RegExp): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => pattern.test(name))
    .map((name) => readFileSync(join(folder, name), "utf8"));
}
