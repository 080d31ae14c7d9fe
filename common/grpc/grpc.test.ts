import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Client, Metadata, credentials, status } from "@grpc/grpc-js";
import { create } from "@bufbuild/protobuf";
import { isUnsent } from "./transport-error.js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ConnectRequest } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { ControlService, WatchEventsResponseSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { longTest } from "../../test/support/effort.js";
import { freePort } from "../../test/support/free-port.js";
import { useVirtualTime } from "../../test/support/stall.js";
import { until } from "../../test/support/until.js";
import { ClusterduckError } from "../errors.js";
import { silentLogger } from "../logging/logger.js";
import { createGrpcClient } from "./client.js";
import { createGrpcServer } from "./server.js";
import type { CallContext, ServiceHandlers } from "./service.js";
import { bindService } from "./service.js";
import { isServerError } from "./status.js";

type ControlHandlers = ServiceHandlers<typeof ControlService>;

const LOOPBACK = { host: "127.0.0.1", port: 0 };

async function startControl(t: TestContext, handlers: Partial<ControlHandlers>, listen = LOOPBACK) {
  const refuse = async () => {
    throw new ClusterduckError("NOT_FOUND", "Not part of this test");
  };
  const all = Object.fromEntries(ControlService.methods.map(({ localName }) => [localName, refuse]));
  const service = bindService(ControlService, { ...all, ...handlers } as ControlHandlers);
  const server = await createGrpcServer({ listen, logger: silentLogger, services: [service] });
  const client = createGrpcClient(ControlService, server.address);
  t.after(async () => {
    client.close();
    await server.close(0);
  });
  return { server, client };
}

async function startAgents(
  t: TestContext,
  connect: (
    requests: AsyncIterable<ConnectRequest>,
    context: CallContext,
  ) => AsyncIterable<Record<string, never>>,
) {
  const service = bindService(AgentService, { connect });
  const server = await createGrpcServer({ listen: LOOPBACK, logger: silentLogger, services: [service] });
  t.after(() => server.close(0));
  return server;
}

test("a unary call carries typed messages both ways", async (t) => {
  const { client } = await startControl(t, {
    removeNode: async (request) => ({ index: BigInt(request.node?.addr.length ?? 0) }),
  });

  const response = await client.call.removeNode({ node: { cluster: "web", addr: "10.0.0.1:80" } });

  assert.equal(response.index, 11n);
});

test("a long list arrives complete and in order, and encoding it yields to the event loop", async (t) => {
  let turn = 0;
  let ticking = setImmediate(function tick() {
    turn++;
    ticking = setImmediate(tick);
  });
  t.after(() => clearImmediate(ticking));
  const turns = new Set<number>();
  const names = Array.from({ length: 1_200 }, (_, at) => `user ${at}`);
  const entries = names.map((name) => ({
    get by() {
      turns.add(turn);
      return name;
    },
  }));
  const { client } = await startControl(t, { listAudit: async () => ({ entries }) });

  const response = await client.call.listAudit({});

  assert.deepEqual([response.entries.map(({ by }) => by), turns.size], [names, 3]);
});

longTest(
  "many quick calls on one connection do not trigger the server's rapid reset protection",
  async (t) => {
    const { client } = await startControl(t, { removeNode: async () => ({ index: 1n }) });

    // Node.js allows a client a burst of 1,000 stream resets.
    for (let call = 0; call < 1_500; call++) await client.call.removeNode({});
  },
);

test("an error reaches the caller with its code, message and hint, whatever characters they hold", async (t) => {
  const { client } = await startControl(t, {
    getConfig: async () => {
      throw new ClusterduckError("CONFLICT", "Knoten „web“ \ud800 ist 🦆", { hint: "Räume auf: 🦆" });
    },
  });

  await assert.rejects(client.call.getConfig({}), (thrown: unknown) => {
    assert.ok(thrown instanceof ClusterduckError);
    assert.equal(thrown.code, "CONFLICT");
    assert.match(thrown.message, /^Knoten „web“ . ist 🦆$/u);
    assert.equal(thrown.hint, "Räume auf: 🦆");
    return true;
  });
});

test("an unexpected error in a handler is returned without its stack", async (t) => {
  const { client } = await startControl(t, {
    getConfig: async () => {
      throw new TypeError("x is not a function");
    },
  });

  await assert.rejects(client.call.getConfig({}), {
    code: "COMMAND_FAILED",
    message: /GetConfig failed.*x is not/,
  });
});

test("a server stream ends in order, and leaving the loop early cancels it at the server", async (t) => {
  const ended = withResolvers();
  const { client } = await startControl(t, {
    watchEvents: async function* (request, { signal }) {
      signal.addEventListener("abort", () => ended.resolve());
      for (let index = request.sinceIndex; !signal.aborted; index += 1n) yield { event: { index } };
    },
  });

  const seen: bigint[] = [];
  for await (const { event } of client.call.watchEvents({ sinceIndex: 5n })) {
    seen.push(event?.index ?? -1n);
    if (seen.length === 100) break;
  }

  assert.deepEqual(
    seen,
    Array.from({ length: 100 }, (_, at) => BigInt(at + 5)),
  );
  await ended.promise;
});

test("a stream that fails in the middle delivers what came before, then the error", async (t) => {
  const { client } = await startControl(t, {
    watchEvents: async function* () {
      yield create(WatchEventsResponseSchema, { event: { index: 1n } });
      throw new ClusterduckError("CONFLICT", "Events before 7 are gone");
    },
  });

  const seen: bigint[] = [];
  await assert.rejects(
    async () => {
      for await (const { event } of client.call.watchEvents({})) seen.push(event?.index ?? -1n);
    },
    { code: "CONFLICT", message: "Events before 7 are gone" },
  );
  assert.deepEqual(seen, [1n]);
});

longTest("a connection runs at most 100 concurrent calls and queues the others", async (t) => {
  const waiting: (() => void)[] = [];
  let most = 0;
  const { server, client } = await startControl(t, {
    removeNode: async () => {
      await new Promise<void>((resolve) => void (most = Math.max(most, waiting.push(resolve))));
      return {};
    },
  });
  const session = connectHttp2(`http://${server.address}`);
  t.after(() => session.destroy());
  await once(session, "remoteSettings");

  const calls = Array.from({ length: 250 }, () => client.call.removeNode({}));
  for (const size of [100, 100, 50]) {
    await until(() => waiting.length === size, `${size} calls are there`);
    for (const response of waiting.splice(0)) response();
  }
  await Promise.all(calls);

  assert.equal(session.remoteSettings.maxConcurrentStreams, 100);
  assert.equal(most, 100);
});

test("a slow reader slows the writer down instead of filling its memory", async (t) => {
  let written = 0;
  const { client } = await startControl(t, {
    saveSnapshot: async function* ({}, { signal }) {
      for (; written < 2_000 && !signal.aborted; written += 1) yield { chunk: new Uint8Array(100_000) };
    },
  });

  for await (const _chunk of client.call.saveSnapshot({})) {
    await new Promise((resolve) => setTimeout(resolve, 300));
    break;
  }

  assert.ok(written < 200, `wrote ${written} chunks of 100 kB to a reader that took one`);
});

test("an aborted signal and a passed deadline end a call with a clear code", async (t) => {
  const { client } = await startControl(t, { getConfig: () => new Promise(() => undefined) });
  const controller = new AbortController();

  const aborted = client.call.getConfig({}, { signal: controller.signal });
  controller.abort();

  await assert.rejects(aborted, { code: "STOPPING" });
  await assert.rejects(client.call.getConfig({}, { timeoutMs: 50 }), { code: "TIMED_OUT" });
});

test("a cancelled call delivers none of the responses that have already arrived", async (t) => {
  const { client } = await startControl(t, {
    watchEvents: async function* (_request, { signal }) {
      while (!signal.aborted) yield { event: { index: 1n } };
    },
  });
  const cancel = new AbortController();
  const events = client.call.watchEvents({}, { signal: cancel.signal })[Symbol.asyncIterator]();
  await events.next();
  // Responses arrive meanwhile, because the calls share a connection.
  await assert.rejects(client.call.getConfig({}), { code: "NOT_FOUND" });

  cancel.abort();

  await assert.rejects(events.next(), { code: "STOPPING" });
});

test("a cancelled call sends no further request", async (t) => {
  const ended = withResolvers();
  let received = 0;
  const server = await startAgents(t, async function* (requests) {
    try {
      for await (const _request of requests) yield (received++, {});
    } finally {
      ended.resolve();
    }
  });
  const client = createGrpcClient(AgentService, server.address);
  t.after(() => client.close());
  const cancel = new AbortController();
  async function* requests() {
    yield {};
    await once(cancel.signal, "abort");
    yield {};
  }

  await assert.rejects(
    async () => {
      for await (const _response of client.call.connect(requests(), { signal: cancel.signal }))
        cancel.abort();
    },
    { code: "STOPPING" },
  );
  await ended.promise;

  assert.equal(received, 1);
});

test("a refused connection fails immediately with UNREACHABLE and the address", async () => {
  const client = createGrpcClient(ControlService, "127.0.0.1:1");

  await assert.rejects(client.call.getConfig({}), {
    code: "UNREACHABLE",
    message: /127\.0\.0\.1:1.*ECONNREFUSED/,
  });
  client.close();
});

test("a server that cannot listen reports the address and the reason", async (t) => {
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  t.after(() => taken.close());
  const { port } = taken.address() as AddressInfo;
  const start = (host: string, at: number) =>
    createGrpcServer({ listen: { host, port: at }, logger: silentLogger, services: [] });

  await assert.rejects(start("127.0.0.1", port), {
    code: "LISTEN_FAILED",
    message: `Cannot listen on 127.0.0.1:${port}: the address is in use`,
  });
  await assert.rejects(start("0.0.0.0", 7000), {
    code: "LISTEN_FAILED",
    message: /0\.0\.0\.0:7000.*loopback/,
  });
});

test("a stopping server ends its streams with STOPPING", async (t) => {
  const server = await startAgents(t, async function* (_requests, { signal }) {
    yield {};
    await once(signal, "abort");
  });
  const client = createGrpcClient(AgentService, server.address);
  t.after(() => client.close());

  await assert.rejects(
    async () => {
      for await (const _response of client.call.connect(sendAndStayOpen())) void server.close();
    },
    { code: "STOPPING", message: /is stopping/ },
  );
});

test("many concurrent streams cause no MaxListenersExceededWarning", async (t) => {
  const warnings: Error[] = [];
  const note = (warning: Error): void => void warnings.push(warning);
  process.on("warning", note);
  t.after(() => process.off("warning", note));
  const server = await startAgents(t, async function* (_requests, { signal }) {
    yield {};
    await once(signal, "abort");
  });
  const client = createGrpcClient(AgentService, server.address);
  t.after(() => client.close());

  const streams = Array.from({ length: 20 }, () =>
    client.call.connect(sendAndStayOpen())[Symbol.asyncIterator](),
  );
  await Promise.all(streams.map((stream) => stream.next()));

  assert.deepEqual(
    warnings.filter(({ name }) => name === "MaxListenersExceededWarning"),
    [],
  );
});

test("a malformed or oversized message fails its call, and the server keeps serving", async (t) => {
  const server = await startAgents(t, async function* (requests) {
    for await (const _request of requests) yield {};
  });
  const send = async (bytes: Buffer): Promise<{ code: number; details: string }> => {
    const raw = new Client(server.address, credentials.createInsecure());
    const call = raw.makeBidiStreamRequest(
      "/clusterduck.v1.AgentService/Connect",
      (value: Buffer) => value,
      (value) => value,
      new Metadata(),
    );
    call.resume();
    call.on("error", () => undefined);
    call.write(bytes);
    const response = await new Promise<{ code: number; details: string }>((resolve) =>
      call.once("status", resolve),
    );
    raw.close();
    return response;
  };

  const malformed = await send(Buffer.from([0xff, 0xff, 0xff]));
  const oversized = await send(Buffer.alloc(5 * 1024 * 1024));

  assert.equal(malformed.code, status.INVALID_ARGUMENT);
  assert.match(malformed.details, /Cannot read a ConnectRequest/);
  assert.equal(oversized.code, status.RESOURCE_EXHAUSTED);
  const client = createGrpcClient(AgentService, server.address);
  t.after(() => client.close());
  for await (const _response of client.call.connect(sendAndStayOpen({ message: { case: undefined } }))) break;
});

test("bytes that are not HTTP/2 at all do not disturb the server", async (t) => {
  const { server, client } = await startControl(t, { getConfig: async () => ({ yaml: "x" }) });
  const socket = connect(server.port, "127.0.0.1");
  socket.on("error", () => undefined);
  socket.end("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  socket.resume();

  await once(socket, "close");

  assert.equal((await client.call.getConfig({})).yaml, "x");
});

/** Sends what it is given, then keeps the stream open. */
async function* sendAndStayOpen<T>(...first: T[]): AsyncGenerator<T> {
  yield* first;
  await new Promise(() => undefined);
}

function withResolvers(): { readonly promise: Promise<void>; readonly resolve: () => void } {
  let resolve = () => undefined as void;
  const promise = new Promise<void>((done) => (resolve = done));
  return { promise, resolve: () => resolve() };
}

/** Relays each connection to a local port. If `choosePort` returns null, the connection is accepted and ignored. */
async function startRelay(t: TestContext, choosePort: () => number | null): Promise<number> {
  const sockets = new Set<Socket>();
  const relay = createServer((socket) => {
    const port = choosePort();
    const onward = port === null ? null : connect(port, "127.0.0.1");
    if (onward !== null) socket.pipe(onward).pipe(socket);
    for (const each of onward === null ? [socket] : [socket, onward]) {
      sockets.add(each);
      each.on("error", () => undefined);
    }
  });
  relay.listen(0, "127.0.0.1");
  await once(relay, "listening");
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    relay.close();
  });
  return (relay.address() as AddressInfo).port;
}

test("a call to a host that accepts connections but never responds fails as unsent", async (t) => {
  const port = await startRelay(t, () => null);
  const client = createGrpcClient(ControlService, `127.0.0.1:${port}`, { connectMs: 200 });
  t.after(() => client.close());

  const thrown = await client.call.removeNode({}, { timeoutMs: 20_000 }).then(
    () => null,
    (error: unknown) => error,
  );

  assert.ok(thrown instanceof ClusterduckError);
  assert.equal(thrown.code, "UNREACHABLE");
  assert.match(thrown.message, /no connection within 200 ms/);
  assert.ok(isUnsent(thrown));
});

test("a client whose connection is stuck opens a new one", async (t) => {
  const clock = useVirtualTime(t);
  const { server } = await startControl(t, { removeNode: async () => ({ index: 7n }) });
  // The first connection hangs, like one that was opened while the network was down.
  let connections = 0;
  const port = await startRelay(t, () => (++connections === 1 ? null : server.port));
  const client = createGrpcClient(ControlService, `127.0.0.1:${port}`, { connectMs: 300 });
  t.after(() => client.close());

  const stuck = assert.rejects(client.call.removeNode({}), /no connection within 300 ms/);
  await until(() => connections === 1, "the first connection");
  await clock.advance(300);
  await stuck;
  const response = await client.call.removeNode({});

  assert.deepEqual([response.index, connections], [7n, 2]);
});

test("after any number of refused connections, the next call reaches a server that has started", async (t) => {
  const clock = useVirtualTime(t);
  const port = await freePort();
  const client = createGrpcClient(ControlService, `127.0.0.1:${port}`, { connectMs: 300 });
  t.after(() => client.close());
  const isReached = (): Promise<boolean> =>
    client.call.removeNode({}, { timeoutMs: 5_000 }).then(
      () => true,
      (thrown: unknown) => thrown instanceof ClusterduckError && thrown.code === "NOT_FOUND",
    );
  for (let attempt = 0; attempt < 50; attempt++) {
    assert.equal(await isReached(), false);
    await clock.advance(100);
  }
  await startControl(t, {}, { ...LOOPBACK, port });

  assert.equal(await isReached(), true);
});

longTest(
  "a call counts as unsent only if there was no connection, whatever its error message says",
  async (t) => {
    const misleading = "Cannot reach 10.0.0.9:6379: connect ECONNREFUSED, no connection in time";
    const { server, client } = await startControl(t, {
      getConfig: async () => {
        throw new ClusterduckError("UNREACHABLE", misleading);
      },
      removeNode: () => {
        void server.close(0);
        return new Promise(() => undefined);
      },
    });
    const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
      call.catch((thrown: ClusterduckError) => [thrown.code, isUnsent(thrown), isServerError(thrown)]);
    const absent = createGrpcClient(ControlService, `127.0.0.1:${await freePort()}`);
    t.after(() => absent.close());

    assert.deepEqual(await outcomeOf(client.call.getConfig({})), ["UNREACHABLE", false, true]);
    assert.equal(await client.call.removeNode({}).catch(isUnsent), false);
    assert.deepEqual(await outcomeOf(absent.call.getConfig({})), ["UNREACHABLE", true, false]);
  },
);
