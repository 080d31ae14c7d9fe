/** Services, callers and triggers that take all they can get: against the built programs over TLS. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";

import { parseAddress } from "../../common/model/address.js";
import { framed } from "../fuzz/caller.js";
import { atEnd } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { startFakeServer } from "../support/fake-server.js";
import { startInstallation } from "../support/installation.js";
import { until } from "../support/until.js";

const EMPTY = "clusters: {web: {type: tcp}}";

test("a service that answers a pattern with a megabyte freezes none of its watchers", async (t) => {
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

test("of thousands of streams on one connection a hundred are open at a time", async (t) => {
  const { tier, tls, member } = await startInstallation(t, EMPTY);
  const files = await tls.issue("agent", "a1");
  const own = { ca: tls.ca, cert: readFileSync(files.cert), key: readFileSync(files.key) };
  // It does not wait to hear how many it may have.
  const session = connectHttp2(`https://${member.grpc}`, { ...own, peerMaxConcurrentStreams: 20_000 });
  atEnd(t, () => session.destroy());
  session.on("error", () => undefined);
  const path = "/clusterduck.v1.AgentService/Connect";

  const streams = Array.from({ length: 2_000 }, () =>
    session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" }),
  );
  let taken = 0;
  for (const stream of streams) {
    stream
      .on("error", () => undefined)
      .on("response", () => taken++)
      .resume();
    stream.write(framed(Buffer.alloc(0), 1));
  }

  await until(() => streams.filter(({ destroyed }) => !destroyed).length <= 100, "the others are refused");
  assert.ok(taken <= 100, `${taken} were taken`);
  await succeed(tier, "nodes", "list");
});

test("strangers keep no connection, not by going on from an earlier one either, and operators get in", async (t) => {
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

  const strangers = Array.from({ length: 200 }, () => open(ticket));

  await until(() => strangers.every(({ destroyed }) => destroyed), "all are sent away");
  await succeed(tier, "nodes", "list");
});

test("followers of events that stand still keep no coordinator from stopping", async (t) => {
  const nodes = Array.from({ length: 1_000 }, (_, at) => `10.100.100.100:${10_000 + at}`);
  const { tier, coordinator, startDuckctl } = await startInstallation(
    t,
    `clusters: {web: {type: tcp, pass_without_checks: true, nodes: ${JSON.stringify(nodes)}}}`,
  );
  await tier.settled();
  const follower = await startDuckctl("events", "--follow", "--since", "1h");
  await once(follower.stdout, "data", { signal: AbortSignal.timeout(60_000) });
  follower.kill("SIGSTOP");
  // Each names all that are active: more than its stream takes unread.
  for (const addr of nodes.slice(0, 20)) await succeed(tier, "nodes", "disable", "web", addr);

  coordinator.signal("SIGTERM");

  await coordinator.event(({ event }) => event === "coordinator.stopped");
  assert.equal(await coordinator.ended, 0);
});

test("behind a trigger that hangs only ten runs wait", async (t) => {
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
