import assert from "node:assert/strict";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer } from "node:http2";
import { connect, createServer as createTcpServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Worker } from "node:worker_threads";

import { longTest } from "../../test/support/effort.js";
import { useVirtualTime } from "../../test/support/stall.js";
import { assertHeapIntact } from "../../test/support/test-program.js";
import { socketPathsFor } from "../net/local-socket.js";
import { GrpcConnection } from "./connection.js";

test("a destroyed session is not pinged, even before it has emitted its close event", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const keepaliveMs = 20;
  const connection = new GrpcConnection(`127.0.0.1:${(server.address() as AddressInfo).port}`, {
    connectMs: 10_000,
    keepaliveMs,
  });
  const session = await connection.session();

  // As after a server's GOAWAY, the session emits "close" only once the socket has closed.
  session.close();
  while (!session.destroyed) await nextTurn();
  // Block the event loop, so that the keepalive timer fires first.
  const startedMs = performance.now();
  while (performance.now() - startedMs < 2 * keepaliveMs);

  // An exception in the timer would fail this test.
  await once(session, "close");
  assert.equal(session.destroyed, true);
});

longTest("a local stall before or after a ping does not close the connection", async (t) => {
  const other = new Worker(
    `const server = require("node:http2").createServer().listen(0, "127.0.0.1", () =>
      require("node:worker_threads").parentPort.postMessage(server.address().port));`,
    { eval: true },
  );
  t.after(() => other.terminate());
  const [port] = (await once(other, "message")) as [number];
  const keepaliveMs = 2_000;
  const connection = new GrpcConnection(`127.0.0.1:${port}`, { connectMs: 60_000, keepaliveMs });
  t.after(() => connection.close());
  const session = await connection.session();
  const stall = () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, keepaliveMs + 100);
  const stalls = [stall, () => void setImmediate(() => setImmediate(stall))];
  const ping = session.ping.bind(session);

  await new Promise<void>((resolve, reject) => {
    session.once("error", reject);
    t.mock.method(session, "ping", (onAnswer: () => void) => {
      ping(onAnswer);
      (stalls.shift() ?? resolve)();
    });
  });

  assert.equal(session.destroyed, false);
});

test("the socket of a closed session is destroyed even if the peer never closes its side", async (t) => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  // A relay that never forwards a FIN, like a host that has lost its network.
  const accepted: Socket[] = [];
  const relay = createTcpServer({ allowHalfOpen: true }, (near) => {
    const far = connect((server.address() as AddressInfo).port, "127.0.0.1");
    accepted.push(near, far);
    near.on("data", (chunk) => far.write(chunk));
    far.on("data", (chunk) => near.write(chunk));
  }).listen(0, "127.0.0.1");
  await once(relay, "listening");
  t.after(() => {
    relay.close();
    for (const socket of accepted) socket.destroy();
  });
  let socket: Socket | null = null;
  const connection = new GrpcConnection(`127.0.0.1:${(relay.address() as AddressInfo).port}`, {
    connectMs: 10_000,
    keepaliveMs: 20,
    open: () => (socket = connect((relay.address() as AddressInfo).port, "127.0.0.1")),
  });
  const session = await connection.session();

  session.close();

  await once(session, "close", { signal: AbortSignal.timeout(10_000) });
  assert.equal((socket as Socket | null)?.destroyed, true);
});

test("the client switches from the port to the control socket as soon as the socket exists", async (t) => {
  const atPort = createServer().listen(0, "127.0.0.1");
  await once(atPort, "listening");
  const { port } = atPort.address() as AddressInfo;
  const connection = new GrpcConnection(`127.0.0.1:${port}`, { connectMs: 10_000, keepaliveMs: 10_000 });
  t.after(() => {
    connection.close();
    atPort.close();
  });
  const first = await connection.session();
  assert.equal(await connection.session(), first);

  const [path = ""] = socketPathsFor({ host: "127.0.0.1", port });
  // A killed program may have left the socket file behind.
  rmSync(path, { force: true });
  const atSocket = createServer().listen(path);
  await once(atSocket, "listening");
  t.after(() => atSocket.close());

  const next = await connection.session();
  assert.notEqual(next, first);
  assert.equal(await connection.session(), next);
});

test("a control socket that appears while the client connects to the port is used for the first call", async (t) => {
  const atPort = createServer().listen(0, "127.0.0.1");
  await once(atPort, "listening");
  const { port } = atPort.address() as AddressInfo;
  const connection = new GrpcConnection(`127.0.0.1:${port}`, { connectMs: 10_000, keepaliveMs: 10_000 });
  const [path = ""] = socketPathsFor({ host: "127.0.0.1", port });
  rmSync(path, { force: true });

  const connecting = connection.session();
  const atSocket = createServer().listen(path);
  t.after(() => [connection, atPort, atSocket].forEach((each) => void each.close()));

  assert.equal((await connecting).socket.remotePort, undefined);
});

test("a connection in a busy server's backlog gets the longer handshake timeout", async (t) => {
  const clock = useVirtualTime(t);
  const queue = createTcpServer({ pauseOnConnect: true }).listen(0, "127.0.0.1");
  await once(queue, "listening");
  t.after(() => queue.close());
  const socket = connect((queue.address() as AddressInfo).port, "127.0.0.1");
  const limits = { connectMs: 5_000, handshakeMs: 20_000, keepaliveMs: 10_000 };
  const session = new GrpcConnection("127.0.0.1:1", { ...limits, open: () => socket }).session();
  const [[accepted]] = await Promise.all([
    once(queue, "connection") as Promise<[Socket]>,
    once(socket, "connect"),
  ]);
  t.after(() => accepted.destroy());

  const rejected = assert.rejects(session, { message: "no connection within 20000 ms" });
  await clock.advance(20_000);
  accepted.resume();

  await rejected;
});

/** A socket that stays in the connecting state, as one does whose packets are dropped. */
function unanswered() {
  const socket = connect({ host: "silent.test", port: 1, lookup: () => undefined });
  return { socket, options: { keepaliveMs: 60_000, open: () => socket } };
}

test("a connection to a host that drops packets fails at its timeout and releases the socket", async () => {
  const { socket, options } = unanswered();
  const connection = new GrpcConnection("silent.test:1", { ...options, connectMs: 20 });

  await assert.rejects(connection.session(), { code: "ETIMEDOUT" });

  assert.equal(socket.destroyed, true);
});

test("close() releases a socket that is still connecting", async () => {
  const { socket, options } = unanswered();
  const connection = new GrpcConnection("silent.test:1", { ...options, connectMs: 600_000 });
  const session = connection.session();

  connection.close();

  assert.equal(socket.destroyed, true);
  await assert.rejects(session);
});

longTest("closing a connection as soon as one of its calls has ended does not corrupt memory", () => {
  assertHeapIntact("close-in-callback-program");
});

longTest("cancelling a call as soon as another has ended does not corrupt memory", () => {
  assertHeapIntact("cancel-in-callback-program");
});
