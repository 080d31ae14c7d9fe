/** Services, clients and triggers cannot exhaust the resources of the built programs. Uses TLS. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import type { ClientHttp2Session, ClientHttp2Stream } from "node:http2";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { connect as connectTls } from "node:tls";
import { create, toBinary } from "@bufbuild/protobuf";

import { parseAddress } from "../../common/model/address.js";
import { VERSION } from "../../common/version.js";
import { ConnectRequestSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { ALPN_OFFERS, grpcFrame } from "../fuzz/raw-grpc-client.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { startFakeServer } from "../support/fake-server.js";
import { startInstallation } from "../support/installation.js";
import { until } from "../support/until.js";

const EMPTY = "clusters: {web: {type: tcp}}";

test("a one-megabyte response to a regular expression check does not freeze its observers", async (t) => {
  let body = "a".repeat(1024 * 1024);
  const service = await startFakeServer((socket) =>
    socket.on("data", () => socket.write(`HTTP/1.1 200 OK\r\ncontent-length: ${body.length}\r\n\r\n${body}`)),
  );
  atEnd(t, () => service.stop());
  const check = "{type: http, url: /, every: 500ms, timeout: 20s, expect_body: {regex: '.*(ready|ok).*'}}";
  const { tier, startAgent } = await startInstallation(
    t,
    `clusters: {web: {type: http, health_checks: [${check}]}}`,
  );
  const shows = (words: RegExp) =>
    until(async () => words.test((await tier.duckctl("nodes", "list")).out), String(words));

  const agent = await startAgent("a1", { nodes: [{ cluster: "web", addr: service.addr }] });

  await shows(/ down /);
  body = "ready";
  await shows(/ healthy /);
  agent.signal("SIGTERM");
  assert.equal(await agent.ended, 0);
});

test("at most a hundred of thousands of streams on one connection are open at a time", async (t) => {
  const { tier, connectAs } = await startForAgents(t);
  // The client opens its streams without waiting for the server's limit.
  const session = await connectAs("a1", { peerMaxConcurrentStreams: 20_000 });

  let taken = 0;
  const streams = Array.from({ length: 2_000 }, () =>
    openStream(session, grpcFrame(Buffer.alloc(0), 1)).on("response", () => taken++),
  );

  await until(() => streams.filter(({ destroyed }) => !destroyed).length <= 100, "the others are refused");
  assert.ok(taken <= 100, `${taken} were taken`);
  await succeed(tier, "nodes", "list");
});

for (const [at, holder] of ["a coordinator", "a worker"].entries())
  test(`an agent that sends but never reads cannot exhaust the memory of ${holder}`, async (t) => {
    const { tier, coordinator, startAgent, connectAs } = await startForAgents(t, `, stream_workers: ${at}`);
    await startAgent("a0");
    if (at > 0) await coordinator.event(({ event }) => event === "worker.started");
    const neverReading = { settings: { initialWindowSize: 0 }, maxSessionMemory: 1_000 };
    const session = await connectAs("a1", neverReading, ALPN_OFFERS[at]);
    const streams: ClientHttp2Stream[] = [];
    // Each stream is superseded by the next, but cannot be notified because its window is zero.
    while (streams.length < 4) {
      const stream = openStream(session, helloOf("a1"));
      await once(stream, "response");
      streams.push(stream);
    }

    const long = grpcFrame(Buffer.alloc(8 * 1024 * 1024));
    const older = streams.slice(0, 3);
    for (const stream of older) for (let count = 0; count < 12; count++) stream.write(long);

    await until(() => older.some(({ destroyed }) => destroyed), "it has lost streams");
    await succeed(tier, "nodes", "list");
  });

test("an agent that floods hellos is rate limited and does not block other agents", async (t) => {
  const { connectAs } = await startForAgents(t);
  const sessions = await Promise.all(Array.from({ length: 10 }, () => connectAs("a1")));
  const other = await connectAs("a2");
  let refusals = 0;

  for (const session of sessions)
    for (let count = 0; count < 100; count++)
      openStream(session, helloOf("a1")).on("response", (headers) => {
        if (decodeURI(String(headers["grpc-message"])).includes("reconnecting too often")) refusals++;
      });

  await until(
    () => refusals > 500,
    () => `most are refused, not ${refusals}`,
  );
  await once(openStream(other, helloOf("a2")), "data");
});

test("connections without a certificate are closed, even with a resumed TLS session, and operators can still connect", async (t) => {
  const { tier, tls, member } = await startInstallation(t, EMPTY);
  const open = (session?: Buffer) => {
    const socket = connectTls({ ...parseAddress(member.grpc), ca: tls.ca, ALPNProtocols: ["h2"], session });
    atEnd(t, () => socket.destroy());
    return socket.on("error", () => undefined).resume();
  };
  const ticket = await new Promise<Buffer | undefined>((resolve) =>
    open()
      .on("session", resolve)
      .on("close", () => resolve(undefined)),
  );

  const anonymous = Array.from({ length: 200 }, () => open(ticket));

  await until(() => anonymous.every(({ destroyed }) => destroyed), "all are sent away");
  await succeed(tier, "nodes", "list");
});

test("a stalled event subscriber does not prevent a coordinator from stopping", async (t) => {
  const nodes = Array.from({ length: 1_000 }, (_, at) => `10.100.100.100:${10_000 + at}`);
  const { tier, coordinator, startDuckctl } = await startInstallation(
    t,
    `clusters: {web: {type: tcp, pass_without_checks: true, nodes: ${JSON.stringify(nodes)}}}`,
  );
  await tier.settled();
  const follower = await startDuckctl("events", "--follow", "--since", "1h");
  await once(follower.stdout, "data", { signal: AbortSignal.timeout(60_000) });
  follower.kill("SIGSTOP");
  // Each event lists all nodes in rotation, which overflows the buffer of the unread stream.
  for (const addr of nodes.slice(0, 20)) await succeed(tier, "nodes", "disable", "web", addr);

  coordinator.signal("SIGTERM");

  await coordinator.event(({ event }) => event === "coordinator.stopped");
  assert.equal(await coordinator.ended, 0);
});

test("at most ten runs queue behind a trigger that hangs", async (t) => {
  const trigger =
    "{on: active, do: [{type: shell, timeout: 5m, commands: ['while [ -d FOLDER ]; do sleep 1; done']}]}";
  const { tier } = await startInstallation(
    t,
    `clusters: {web: {type: tcp, pass_without_checks: true, triggers: [${trigger}]}}`,
  );
  await tier.settled();

  for (let at = 1; at <= 30; at++) await succeed(tier, "nodes", "add", "web", `10.0.0.${at}:80`);

  const runs = JSON.parse(await succeed(tier, "triggers", "runs", "-o", "json")) as { outcome: string }[];
  const waiting = runs.filter(({ outcome }) => outcome === "pending").length;
  assert.ok(waiting > 0 && waiting <= 10, `${waiting} wait`);
});

/** Starts an installation, with a function that opens raw HTTP/2 connections to it with agent certificates. */
async function startForAgents(t: TestContext, settings = "") {
  const installation = await startInstallation(t, EMPTY, settings);
  const { tls, member } = installation;
  const keys = new Map<string, ReturnType<typeof tls.issue>>();
  const connectAs = async (
    id: string,
    options: object = {},
    protocols = ["h2"],
  ): Promise<ClientHttp2Session> => {
    const issued = keys.get(id) ?? tls.issue("agent", id);
    keys.set(id, issued);
    const { cert, key } = await issued;
    const own = { ca: tls.ca, cert: readFileSync(cert), key: readFileSync(key), ALPNProtocols: protocols };
    const createConnection = () => connectTls({ ...parseAddress(member.grpc), ...own });
    const session = connectHttp2(`https://${member.grpc}`, { ...options, createConnection });
    // GrpcConnection.close() says why this waits.
    atEnd(t, () => void setImmediate(() => session.destroy()));
    return session.on("error", () => undefined);
  };
  return { ...installation, connectAs };
}

function openStream(session: ClientHttp2Session, first: Buffer): ClientHttp2Stream {
  const path = "/clusterduck.v1.AgentService/Connect";
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
  stream.on("error", () => undefined).write(first);
  return stream.resume();
}

function helloOf(id: string): Buffer {
  const value = { agentId: id, bootId: "boot", host: id, version: VERSION, firstSequence: 1n };
  return grpcFrame(
    toBinary(ConnectRequestSchema, create(ConnectRequestSchema, { message: { case: "hello", value } })),
  );
}
