import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { IncomingMessage, Server } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { createServer as createTcpServer } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { WebSocketServer } from "ws";
import type { ServerOptions, WebSocket } from "ws";
import type { HealthCheck } from "../../agent/checks/check.js";
import { createWebsocketCheck } from "../../agent/checks/websocket/websocket.js";
import type { JsonObject } from "../../common/config/json.js";
import type { Address } from "../../common/model/address.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { abortRun, withoutLatency, makeCheck as checkMade, runOnce } from "../support/check-context.js";
import { freePort } from "../support/free-port.js";
import { listenForTest, type ListeningServer } from "../support/listening.js";
import { until } from "../support/until.js";

async function serve(
  context: TestContext,
  onSession: (socket: WebSocket, request: IncomingMessage) => void,
  options: { readonly server?: Server; readonly ws?: ServerOptions } = {},
): Promise<ListeningServer> {
  const server = options.server ?? createServer();
  const sessions = new WebSocketServer({ server, ...options.ws });
  sessions.on("connection", (socket, request) => {
    socket.on("error", () => undefined);
    onSession(socket, request);
  });
  return listenForTest(context, server);
}

function makeCheck(
  context: TestContext,
  address: Address,
  options: JsonObject = {},
  onConnectionLost = () => {},
): HealthCheck {
  return checkMade(context, createWebsocketCheck, { type: "websocket", address, options, onConnectionLost });
}

const reasonOf = async (check: HealthCheck, timeoutMs?: number) => {
  const observation = await runOnce(check, timeoutMs);
  return observation.outcome === "passed" ? "passed" : observation.reason;
};

test("the original clusterduck's flow passes: send_json, then expect_json with match and skip_forward", async (context) => {
  const { address } = await serve(context, (socket) => {
    socket.on("message", (data: Buffer) => {
      const { op } = JSON.parse(data.toString()) as { op: string };
      socket.send(JSON.stringify({ event: "noise" }));
      socket.send(JSON.stringify({ event: "welcome", for: { op } }));
    });
  });
  const flow = (skip_forward: boolean) => [
    { send_json: { op: "hello" } },
    {
      expect_json: {
        match: [
          ["event", "eq", "welcome"],
          ["for.op", "exists"],
        ],
        skip_forward,
      },
    },
  ];

  const skipping = await runOnce(makeCheck(context, address, { flow: flow(true) }));
  const strict = await runOnce(makeCheck(context, address, { flow: flow(false) }));

  assert.deepEqual(withoutLatency(skipping), { outcome: "passed" });
  assert.deepEqual(withoutLatency(strict), {
    outcome: "failed",
    reason: "mismatch",
    detail: 'step 2: event is "noise", expected eq "welcome"',
  });
});

test("text, regular expressions and pings work, whatever order messages come in", async (context) => {
  const { address } = await serve(context, (socket) => {
    socket.send("greeting 42");
    socket.on("message", (data: Buffer) => socket.send(`echo ${data.toString()}`));
  });

  const check = makeCheck(context, address, {
    flow: [{ ping: true }, { expect: { regex: "^greeting \\d+$" } }, { send: "quack" }, { expect: "quack" }],
  });

  assert.equal(await reasonOf(check), "passed");
});

test("without a flow, the handshake and a ping are the check", async (context) => {
  const answering = await serve(context, () => undefined);
  const pinged = new AbortController();
  const mute = await serve(context, (socket) => socket.on("ping", () => pinged.abort()), {
    ws: { autoPong: false },
  });

  assert.equal(await reasonOf(makeCheck(context, answering.address)), "passed");
  assert.deepEqual(withoutLatency(await makeCheck(context, mute.address).run(pinged.signal)), {
    outcome: "failed",
    reason: "timedOut",
    detail: "step 1 of 1: timed out waiting for a pong",
  });
});

test("path, headers, subprotocol and the URL's host reach the server", async (context) => {
  let seen: unknown;
  const { address } = await serve(context, (socket, { url, headers }) => {
    seen = [url, headers.host, headers["x-duck"], socket.protocol, headers.authorization?.slice(0, 5)];
  });
  const check = makeCheck(context, address, {
    url: "ws://chat.example/live?room=1",
    headers: { "X-Duck": "quack" },
    subprotocol: "v2.chat",
    basic_auth: { username: "a", password: "b" },
  });

  assert.equal(await reasonOf(check), "passed");

  assert.deepEqual(seen, ["/live?room=1", "chat.example", "quack", "v2.chat", "Basic"]);
});

test("a handshake with bare LF line endings or folded headers is accepted", async (context) => {
  const server = createTcpServer((socket) => {
    socket
      .on("error", () => undefined)
      .once("data", (request) => {
        const key = /sec-websocket-key: (\S+)/i.exec(request.toString())?.[1] ?? "";
        const accept = createHash("sha1")
          .update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`)
          .digest("base64");
        const head = "HTTP/1.1 101 Go\nUpgrade: websocket\nX-Build: 4,\n  stable\nConnection: Upgrade\n";
        socket.write(`${head}Sec-WebSocket-Accept: ${accept}\n\n\x81\x02hi`, "latin1");
      });
  });
  const { address } = await listenForTest(context, server);

  const observation = await runOnce(makeCheck(context, address, { flow: [{ expect: "hi" }] }));

  assert.equal(observation.outcome, "passed", JSON.stringify(observation));
});

test("each kind of failure has its own reason", async (context) => {
  const closing = await serve(context, (socket) => socket.close(1008, "go away"));
  const big = await serve(context, (socket) => socket.send("x".repeat(5_000)));
  const httpOnly = createServer((_request, response) => void response.writeHead(404).end());
  httpOnly.listen(0, "127.0.0.1");
  await once(httpOnly, "listening");
  atEnd(context, () => httpOnly.close());
  const httpPort = httpOnly.address();
  assert.ok(httpPort !== null && typeof httpPort !== "string");
  const garbage = createTcpServer(
    (socket) => void socket.on("error", () => undefined).write("220 mail ESMTP\r\n"),
  );
  garbage.listen(0, "127.0.0.1");
  await once(garbage, "listening");
  atEnd(context, () => garbage.close());
  const garbagePort = garbage.address();
  assert.ok(garbagePort !== null && typeof garbagePort !== "string");
  const at = (port: number): Address => ({ kind: "tcp", host: "127.0.0.1", port });
  const expectAny = { flow: [{ expect: "never" }] };

  const closed = await runOnce(makeCheck(context, closing.address, expectAny));
  assert.deepEqual(withoutLatency(closed), {
    outcome: "failed",
    reason: "closed",
    detail: 'the server closed the WebSocket with code 1008 "go away"',
  });
  assert.equal(
    await reasonOf(makeCheck(context, big.address, { ...expectAny, max_payload: "1KiB" })),
    "tooLarge",
  );
  assert.equal(await reasonOf(makeCheck(context, at(httpPort.port))), "badStatus");
  assert.equal(await reasonOf(makeCheck(context, at(garbagePort.port))), "protocol");
  assert.equal(await reasonOf(makeCheck(context, at(await freePort()))), "refused");
  assert.equal(await reasonOf(makeCheck(context, closing.address, { subprotocol: "unknown" })), "closed");
});

test("a wait for a message times out when the signal aborts, names what was expected, and closes the connection", async (context) => {
  let ticks = 0;
  const { address, sockets } = await serve(context, (socket) => {
    const timer = setInterval(() => socket.send('{"tick":1}', () => ticks++), 10);
    socket.on("close", () => clearInterval(timer));
  });
  const check = makeCheck(context, address, {
    flow: [{ expect_json: { match: ["tock", "exists"], skip_forward: true } }],
  });

  const timeout = new AbortController();
  const running = check.run(timeout.signal);
  await until(() => ticks >= 10, "some messages have gone by");
  const observation = await abortRun(timeout, running);

  assert.equal(observation.outcome === "failed" && observation.reason, "timedOut");
  assert.match(
    observation.outcome === "failed" ? observation.detail : "",
    /^step 1 of 1: timed out waiting for a matching message \(\d+ skipped\): tock is absent$/,
  );
  await until(() => sockets.size === 0, "the connection is closed");
});

test("an unanswered handshake times out when the signal aborts", async (context) => {
  const mute = createTcpServer((socket) => void socket.on("error", () => undefined));
  mute.listen(0, "127.0.0.1");
  await once(mute, "listening");
  atEnd(context, () => mute.close());
  const bound = mute.address();
  assert.ok(bound !== null && typeof bound !== "string");

  const observation = await runOnce(
    makeCheck(context, { kind: "tcp", host: "127.0.0.1", port: bound.port }),
    100,
  );

  assert.deepEqual(withoutLatency(observation), {
    outcome: "failed",
    reason: "timedOut",
    detail: "timed out waiting for the WebSocket handshake",
  });
});

test("a flood of messages while a ping is awaited ends the run instead of filling memory", async (context) => {
  let sent = 0;
  const { address } = await serve(
    context,
    (socket) => {
      const flood = () => {
        if (socket.readyState !== 1) return;
        sent++;
        socket.send("x".repeat(1_000), () => setImmediate(flood));
      };
      flood();
    },
    { ws: { autoPong: false } },
  );

  const reason = await reasonOf(
    makeCheck(context, address, { flow: [{ ping: true }], max_payload: "64KiB" }),
  );

  assert.equal(reason, "tooLarge");
  assert.ok(sent < 20_000, `the server sent ${sent} messages`);
});

test("each run opens its own session and closes it with code 1000", async (context) => {
  const codes: number[] = [];
  const { address, connections } = await serve(context, (socket) =>
    socket.on("close", (code) => codes.push(code)),
  );
  const check = makeCheck(context, address);

  await runOnce(check);
  await runOnce(check);

  await until(() => codes.length === 2, "both sessions are closed");
  assert.deepEqual(codes, [1000, 1000]);
  assert.equal(connections(), 2);
});

test("a persistent session is reused, its loss is reported, and a close that races with a run does not fail it", async (context) => {
  let losses = 0;
  const sessions: WebSocket[] = [];
  let isRacing = false;
  const { address, connections } = await serve(context, (socket) => {
    const isFirstOfRace = isRacing;
    sessions.push(socket);
    socket.on("message", () => {
      if (isRacing && !isFirstOfRace) socket.terminate();
      else socket.send("pong");
    });
  });
  const options = { persistent: true, flow: [{ send: "ping" }, { expect: "pong" }] };
  const check = makeCheck(context, address, options, () => losses++);

  for (let run = 0; run < 3; run++) assert.equal(await reasonOf(check), "passed");
  assert.equal(connections(), 1);
  sessions[0]?.terminate();
  await until(() => losses === 1, "the loss is reported");
  assert.equal(await reasonOf(check), "passed");
  assert.equal(connections(), 2);

  isRacing = true;
  assert.equal(await reasonOf(check), "passed");

  assert.equal(connections(), 3);
  assert.equal(losses, 1);
});

test("over TLS the certificate must match the URL's host, and an upcoming expiry is a warning", async (context) => {
  const authority = createAuthority();
  atEnd(context, () => authority.remove());
  const leaf = authority.issue(["DNS:duck.test"], { days: 3 });
  const names: string[] = [];
  const server = createHttpsServer({
    cert: leaf.cert,
    key: leaf.key,
    SNICallback: (name, done) => {
      names.push(name);
      done(null);
    },
  });
  const { address } = await serve(context, () => undefined, { server });
  const tls = { ca_file: authority.caFile };

  const right = await runOnce(makeCheck(context, address, { url: "wss://duck.test/", tls }));
  const wrong = await reasonOf(makeCheck(context, address, { url: "wss://goose.test/", tls }));

  assert.match(right.outcome === "passed" ? String(right.warnings) : "", /certificate expires in 2 days/);
  assert.equal(wrong, "tls");
  assert.deepEqual(names, ["duck.test", "goose.test"]);
});

test("close() ends a run in flight and leaves no connection", async (context) => {
  const { address, sockets } = await serve(context, () => undefined);
  const check = makeCheck(context, address, { flow: [{ expect: "never" }] });

  const running = runOnce(check, 10_000);
  await until(() => sockets.size === 1, "the run has begun");
  check.close();

  assert.equal((await running).outcome, "failed");
  await until(() => sockets.size === 0, "the connection is closed");
  assert.equal((await runOnce(check)).outcome, "failed");
});
