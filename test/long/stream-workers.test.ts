/** Agents that connect through a stream worker behave like any other, even when the worker or its coordinator fails. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import type { ClientHttp2Stream } from "node:http2";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";

import { connectGrpc } from "../../agent/stream/stream.js";
import { identifyProcess } from "../../common/process/processes.js";
import { parseAddress } from "../../common/model/address.js";
import { STREAM_PROTOCOL } from "../../common/tls/client-hello.js";
import { tlsContextOptions } from "../../common/tls/material.js";
import type { TlsSource } from "../../common/tls/source.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { startInstallation } from "../support/installation.js";
import type { RunningProgram } from "../support/program.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

async function start(t: TestContext, workers = 1) {
  const web = await startWebServer();
  atEnd(t, () => web.stop());
  const installation = await startInstallation(
    t,
    "clusters: {web: {type: tcp, health_checks: [{type: tcp, every: 500ms}]}}",
    `, stream_workers: ${workers}, agent_heartbeat: 2s`,
  );
  const { coordinator } = installation;
  const worker = async (count = 1) => Number((await logged(coordinator, "worker.started", count))["pid"]);
  return { ...installation, web, worker };
}

/** Waits for the `count`th log line with this event name. */
function logged({ events }: RunningProgram, name: string, count = 1) {
  return until(() => events.filter(({ event }) => event === name)[count - 1] ?? null, `${name} ${count}`);
}

async function call(address: string, source: TlsSource): Promise<void> {
  const nothing = async function* () {};
  for await (const _ of connectGrpc(source)(address, nothing(), new AbortController().signal));
}

test("a worker that dies or hangs is replaced, and its agents' observations still count", async (t) => {
  const { tier, web, coordinator, startAgent, worker } = await start(t);
  const agent = await startAgent("a1", { nodes: [{ cluster: "web", addr: web.addr }] });
  const shows = (words: RegExp) =>
    until(async () => words.test(await succeed(tier, "nodes", "list")), String(words));
  await shows(/healthy/);

  process.kill(await worker(), "SIGKILL");
  assert.equal((await logged(coordinator, "worker.lost"))["cause"], "SIGKILL");
  await logged(agent, "stream.connected", 2);
  process.kill(await worker(2), "SIGSTOP");
  assert.match(
    String((await logged(coordinator, "worker.lost", 2))["cause"]),
    /killed after 10 s without a response/,
  );
  await logged(agent, "stream.connected", 3);

  await web.stop();
  await shows(/down/);
  coordinator.signal("SIGTERM");
  assert.equal(await coordinator.ended, 0);
  await agent.event(({ error }) => /is stopping/.test(JSON.stringify(error)));
  assert.equal(identifyProcess(await worker(3)), null);
});

for (const workers of [0, 1])
  for (const [end, isReset] of [
    ["resetAndDestroy", true],
    ["end", false],
  ] as const)
    test(`with ${workers} workers, a connection that is ${isReset ? "reset" : "closed"} is logged as such`, async (t) => {
      const { member, coordinator, startAgent } = await start(t, workers);
      const sockets = [];
      let activeMs = 0;
      const relay = createServer((agent) => {
        const upstream = connect(parseAddress(member.grpc));
        sockets.push(upstream);
        for (const socket of [agent, upstream]) socket.on("error", () => undefined);
        agent.pipe(upstream).pipe(agent);
        for (const socket of [agent, upstream]) socket.on("data", () => (activeMs = performance.now()));
      }).listen(0, "127.0.0.1");
      await once(relay, "listening");
      atEnd(t, () => void relay.close());
      await startAgent("a1", { coordinators: `127.0.0.1:${relay.address().port}` });
      // A write that meets the reset first makes the kernel report an ordinary end.
      await until(() => performance.now() - activeMs > 500, "the connection is idle");

      for (const socket of sockets) socket[end]();

      const { cause } = await logged(coordinator, "agent.lost");
      assert.equal(/reset/.test(String(cause)), isReset, String(cause));
    });

test("unchanged heartbeats keep an agent connected, and a worker neither responds for a paused coordinator nor outlives it", async (t) => {
  const { coordinator, startAgent, worker } = await start(t);
  const quiet = await startAgent("quiet");

  (await startAgent("frozen")).signal("SIGSTOP");
  // By then the quiet agent has sent only unchanged heartbeats for even longer.
  assert.equal((await logged(coordinator, "agent.lost"))["agent"], "frozen");
  assert.ok(!quiet.events.some(({ wasWelcomed }) => wasWelcomed === true));

  coordinator.signal("SIGSTOP");
  await quiet.event(({ error }) => /No message from the coordinator/.test(JSON.stringify(error)));
  const pid = await worker();
  await coordinator.kill();
  await until(() => identifyProcess(pid) === null, "the worker has ended");
});

test("a worker buffers only a limited amount for a paused coordinator", async (t) => {
  const { tls, member, coordinator } = await start(t);
  const source = await tls.open(await tls.issue("agent", "a1"), "agent");
  atEnd(t, () => source.close());
  const options = {
    ...tlsContextOptions(source.material),
    ALPNProtocols: ["h2", STREAM_PROTOCOL],
    rejectUnauthorized: false,
  };
  const session = connectHttp2("https://c1", {
    createConnection: () => connectTls({ ...parseAddress(member.grpc), ...options }),
  });
  // Node.js corrupts its heap if a session with several streams is destroyed inside the callback of a frame.
  const disconnect = () => nextTurn().then(() => session.destroy());
  atEnd(t, disconnect);
  await once(session, "remoteSettings");
  const message = Buffer.alloc(4 * 1024 * 1024);
  message.writeUInt32BE(message.length - 5, 1);
  const open = () =>
    session.request({
      ":method": "POST",
      ":path": "/clusterduck.v1.AgentService/Connect",
      "content-type": "application/grpc",
    });
  const answerTo = async (stream: ClientHttp2Stream) =>
    decodeURI(JSON.stringify(await once(stream, "response", { signal: AbortSignal.timeout(20_000) })));

  coordinator.signal("SIGSTOP");
  atEnd(t, () => coordinator.signal("SIGCONT"));
  const early = open();
  for (let sent = 0; sent < 16; sent++) await new Promise((resolve) => open().write(message, resolve));
  await until(() => Promise.race([answerTo(open()), sleep(500, null)]), "a new stream is refused", 20_000);
  early.write(message);

  assert.match(await answerTo(early), /overloaded and cannot keep up/);
  await disconnect();
  coordinator.signal("SIGCONT");
  await until(
    () => call(member.grpc, source).catch((error: unknown) => /without a hello/.test(String(error))),
    "calls get through again",
  );
});

for (const workers of [0, 1]) {
  test(`with ${workers} workers, only an agent that shut down cleanly is reported as stopped`, async (t) => {
    const { coordinator, startAgent } = await start(t, workers);

    await (await startAgent("killed")).kill();

    // The kernel resets the connection if the process had unread data.
    assert.match(
      String((await logged(coordinator, "agent.lost"))["cause"]),
      /^the connection was (lost|reset)$/,
    );
    (await startAgent("stopped")).signal("SIGTERM");
    assert.equal((await logged(coordinator, "agent.lost", 2))["cause"], "the agent stopped");
  });
}

test("a worker refuses the same peers as its coordinator, and picks up its renewed certificates", async (t) => {
  const { tls, member, coordinator, startAgent } = await start(t);
  const other = await createTlsTier();
  atEnd(t, () => other.remove());
  const agent = await startAgent("a1");
  const stranger = await other.open(await other.issue("agent", "a2", { ca: tls.ca + other.ca }), "agent");
  const operator = await tls.open(await tls.issue("client", "ops"), "client");
  for (const source of [stranger, operator]) atEnd(t, () => source.close());

  await assert.rejects(call(member.grpc, stranger), { code: "UNAUTHENTICATED" });
  await assert.rejects(call(member.grpc, operator), { code: "PERMISSION_DENIED" });
  assert.match(JSON.stringify(await logged(coordinator, "tls.denied")), /"code":"PERMISSION_DENIED"/);
  const nonsense = connect(parseAddress(member.grpc)).resume();
  nonsense.write(`\x16\x03\x01\x00\x13\x12${STREAM_PROTOCOL}`);
  await once(nonsense, "close").catch(() => undefined);

  const files = JSON.parse(
    /tls: (\{.*?\})/.exec(readFileSync(member.file, "utf8"))?.[1] ?? "",
  ) as TlsSource["config"];
  await other.replace(files, { role: "member", name: "c1", cluster: "test" });
  await coordinator.event(({ event, certificate }) => event === "tls.ended" && certificate === 'agent "a1"');
  await logged(agent, "stream.ended");
  await assert.rejects(call(member.grpc, stranger), /without a hello/);
  assert.ok(!coordinator.events.some(({ event }) => event === "worker.lost"));
});
