/** Each kind of timeout survives a stall of this process, and still expires for a peer that is silent. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";
import type { AddressInfo, Server, Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { ObservationBuffer } from "../../agent/stream/observation-buffer.js";
import { StreamSession } from "../../agent/stream/stream-session.js";
import type { StreamSessionOptions } from "../../agent/stream/stream-session.js";
import { queryEnvoy } from "../../agent/appliers/envoy/admin.js";
import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { runCheckOnce } from "../../agent/checks/schedule/run-once.js";
import { startCallDeadline } from "../../cli/client/deadline.js";
import { afterPendingInput } from "../../common/async/deadline.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { runCommand } from "../../common/process/run-command.js";
import { readClientHello } from "../../common/tls/client-hello.js";
import { VirtualClock } from "../support/virtual-clock.js";
import { Probe } from "../../modules/redis/failover/probe.js";
import { ConditionVariable } from "../../coordinator/log/condition-variable.js";
import { Appender } from "../../coordinator/log/etcd/appender.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { RedisDriver } from "../../modules/redis/client/driver.js";
import { postMessage } from "../../common/triggers/actions/send.js";
import { temporaryFolder } from "../support/coordinator-program.js";
import { useVirtualTime } from "../support/stall.js";
import { until } from "../support/until.js";

const HOUR_MS = 3_600_000;

/** A peer that accepts connections and never responds. */
async function silentPeer(t: TestContext, server: Server = createServer(), path?: string) {
  server.on("connection", (socket: Socket) => t.after(() => socket.destroy()));
  await once(path === undefined ? server.listen(0, "127.0.0.1") : server.listen(path), "listening");
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  return { port, addr: `127.0.0.1:${port}`, reached: once(server, "connection") };
}

/**
 * Stalls for an hour, then asserts that `request` still gets between 90% and 100% of its timeout. Resolves to its
 * outcome.
 */
async function outcomeAfterStall(
  clock: VirtualClock,
  timeoutMs: number,
  request: Promise<unknown>,
): Promise<string> {
  let outcome: string | null = null;
  request.then(
    (value) => (outcome = JSON.stringify(value)),
    (thrown: unknown) => (outcome = String(thrown)),
  );
  await clock.settle();
  clock.stall(HOUR_MS);
  await clock.advance(0.9 * timeoutMs);
  assert.equal(outcome, null);
  await clock.advance(0.1 * timeoutMs);
  return until(() => outcome, "the timeout");
}

test("a stall does not expire a gRPC call or its connection attempt", async (t) => {
  const clock = useVirtualTime(t);
  const { addr } = await silentPeer(t);
  const client = createGrpcClient(ControlService, addr, { connectMs: 2_000 });
  t.after(() => client.close());

  const call = outcomeAfterStall(clock, 1_000, client.call.removeNode({}, { timeoutMs: 1_000 }));
  assert.match(await call, /Timed out connecting to/);
  client.close();

  const other = createGrpcClient(ControlService, addr, { connectMs: 2_000 });
  t.after(() => other.close());
  assert.match(await outcomeAfterStall(clock, 2_000, other.call.removeNode({})), /no connection within/);
});

test("a stall does not expire the wait for a TLS ClientHello", async (t) => {
  const clock = useVirtualTime(t);
  const { port, reached } = await silentPeer(t);
  const client = connect(port, "127.0.0.1");
  t.after(() => client.destroy());
  const [socket] = (await reached) as [Socket];

  readClientHello(socket, 1_000, () => assert.fail("nothing was sent"));

  await outcomeAfterStall(clock, 1_000, once(socket, "close"));
});

test("a stall does not expire a single health check", async () => {
  const clock = new VirtualClock();
  const openCheck = () => ({ run: () => new Promise<never>(() => undefined), close: () => undefined });

  const observation = runCheckOnce({ clock, afterReads: afterPendingInput, timeoutMs: 1_000, openCheck });

  assert.match(await outcomeAfterStall(clock, 1_000, observation), /timedOut/);
});

test("a stall does not expire a request to HAProxy", async (t) => {
  const path = join(temporaryFolder(t), "haproxy.sock");
  await silentPeer(t, createServer({ allowHalfOpen: true }), path);
  const clock = useVirtualTime(t);

  assert.match(
    await outcomeAfterStall(clock, 5_000, queryHaproxy(path, "show info")),
    /did not respond within 5 s/,
  );
});

test("a stall does not expire a request to Envoy", async (t) => {
  const clock = useVirtualTime(t);
  const { addr } = await silentPeer(t, createHttpServer());

  assert.match(await outcomeAfterStall(clock, 2_000, queryEnvoy(addr)), /no response within 2000 ms/);
});

test("a stall does not expire a webhook", async (t) => {
  const clock = new VirtualClock();
  const { addr, reached } = await silentPeer(t);
  const message = { url: `http://${addr}/`, headers: {}, body: "{}", timeoutMs: 1_000 };

  const sent = postMessage(message, { clock, signal: new AbortController().signal });
  await reached;

  assert.match(await outcomeAfterStall(clock, 1_000, sent), /did not respond within the timeout/);
});

test("a stall does not expire a child command", async (t) => {
  const clock = useVirtualTime(t);
  const signalled = t.mock.method(process, "kill");
  let isReady = false;
  const command = runCommand({
    file: "/bin/sh",
    // The command takes real time to exit, as any process does on a busy machine.
    args: ["-c", "trap '/bin/sleep 0.2; exit' TERM; /bin/sleep 600 & echo; wait"],
    env: {},
    timeoutMs: 1_000,
    outputBytes: 100,
    onOutput: () => (isReady = true),
  });
  await until(() => isReady, "the command's start");

  clock.stall(HOUR_MS);
  await clock.advance(900);
  assert.equal(signalled.mock.callCount(), 0);
  await clock.advance(100);
  assert.notEqual(signalled.mock.callCount(), 0);

  // The wait for the command's exit polls on the virtual clock.
  let kind: string | null = null;
  void command.then((outcome) => (kind = outcome.kind));
  assert.equal(await until(() => clock.advance(20).then(() => kind), "the command's end"), "timedOut");
});

test("a stall does not expire a wait for the Raft log or a proposal to etcd", async () => {
  const clock = new VirtualClock();
  const appender = new Appender({
    clock,
    timeoutMs: 1_000,
    sessionFailure: () => null,
  } as unknown as ConstructorParameters<typeof Appender>[0]);

  assert.equal(
    await outcomeAfterStall(
      clock,
      1_000,
      new ConditionVariable(clock).until(() => false, 1_000),
    ),
    "false",
  );
  assert.match(await outcomeAfterStall(clock, 1_000, appender.add(new Uint8Array(1))), /no leader/);
});

test("a stall does not use up the timeout that duckctl shares between the attempts of a call", async (t) => {
  const clock = useVirtualTime(t);
  const { remaining, cancel } = startCallDeadline({ timeoutMs: 1_000 });
  t.after(cancel);

  clock.stall(HOUR_MS);
  await clock.advance(500);

  assert.equal(remaining().timeoutMs, 470);
});

test("an agent gives up on a silent coordinator, also when each of its own heartbeats is late", async () => {
  const clock = new VirtualClock();
  const options = { clock, signal: new AbortController().signal, buffer: new ObservationBuffer() };
  const session = new StreamSession(options as unknown as StreamSessionOptions);
  session.onWelcome(1_000);
  const beatLate = async (): Promise<void> => {
    clock.stall(HOUR_MS);
    await clock.advance(0);
  };

  await beatLate();
  await beatLate();
  assert.equal(session.signal.aborted, false);
  await beatLate();

  assert.match(String(session.signal.reason), /No message from the coordinator/);
});

/** Creates a driver with a fake server that replies when the test calls `reply`. */
function redisDriver(clock: VirtualClock) {
  const pending: PendingReply[] = [];
  const line = {
    isOpen: true,
    isEnded: false,
    password: undefined,
    open: async () => undefined,
    send: () => new Promise<string>((resolve, reject) => pending.push({ resolve, reject })),
    destroy: (why?: unknown) => pending.splice(0).forEach(({ reject }) => reject(why)),
    abort: (why?: unknown) => line.destroy(why),
  };
  const driver = new RedisDriver({ addr: "a:1", checks: [], clock, timeoutMs: 1_000, connect: () => line });
  const reply = async (offset: number): Promise<void> => {
    pending.shift()?.resolve(`role:master\r\nmaster_replid:x\r\nmaster_repl_offset:${offset}`);
    await clock.settle();
  };
  return { driver, reply };
}

type PendingReply = { readonly resolve: (reply: string) => void; readonly reject: (why: unknown) => void };

test("a stall does not expire a Redis status request, and a reply from before the stall is requested again", async () => {
  const clock = new VirtualClock();
  const { driver, reply } = redisDriver(clock);
  assert.match(await outcomeAfterStall(clock, 1_000, driver.status()), /no response within 1000 ms/);

  const status = driver.status();
  clock.stall(HOUR_MS);
  await clock.advance(0);
  await reply(1);
  await reply(2);

  assert.equal((await status).offset, 2);
});

test("a failover probe repeats its cycle after a stall instead of failing", async () => {
  const clock = new VirtualClock();
  const { driver, reply } = redisDriver(clock);
  const probe = new Probe(
    driver,
    clock,
    () => assert.fail("the server was taken for silent"),
    () => null,
  );

  const isStale = probe.refresh(false);
  clock.stall(800);
  await clock.advance(0);
  assert.equal(probe.result.failure, null);
  await reply(1);

  assert.equal(await isStale, true);
});

test("the timeout of a Redis role change is a safety limit, which a stall does not extend", async () => {
  const clock = new VirtualClock();
  const { driver, reply } = redisDriver(clock);
  await Promise.all([driver.status(), reply(1)]);

  const rejected = assert.rejects(driver.promote(), /no response within 1000 ms/);
  clock.stall(HOUR_MS);
  await clock.advance(0);
  await reply(1);

  await rejected;
});
