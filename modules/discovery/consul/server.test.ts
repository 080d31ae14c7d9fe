import assert from "node:assert/strict";
import { once } from "node:events";
import { rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { refusedWritesWarning } from "./refused-writes-warning.js";
import { atEnd, temporaryFolder } from "../../../test/support/at-end.js";
import { catalogClusterOf, startConsulApi } from "../../../test/support/consul-api.js";
import { until } from "../../../test/support/until.js";
import { parseRead } from "./request.js";

const CLUSTERS = { web: catalogClusterOf({ "10.0.0.1:80": {} }) };
const WEB = "health/service/web";

test("until the agent has a catalog, it answers 503 and never an empty list", async (t) => {
  const { ask, read, publish, port } = await startConsulApi(t);

  for (const path of [
    WEB,
    `${WEB}?index=7`,
    "catalog/services",
    "catalog/nodes",
    "health/state/any",
    "status/leader",
  ])
    assert.equal((await ask(path)).status, 503, path);
  assert.equal((await read<{ Config: { Datacenter: string } }>("agent/self")).Config.Datacenter, "dc1");
  assert.deepEqual(await read("catalog/datacenters"), ["dc1"]);
  publish({});

  assert.deepEqual(await read(WEB), []);
  assert.equal(await read("status/leader"), `127.0.0.1:${port}`);
});

test("a response has Consul's headers, and pretty changes only its layout", async (t) => {
  const { ask, publish } = await startConsulApi(t);
  publish(CLUSTERS);

  const { headers, index, body } = await ask("catalog/services?cached");
  const pretty = await ask("catalog/services?pretty");
  const head = await ask("catalog/services", { method: "HEAD" });

  assert.deepEqual(
    ["content-type", "x-consul-knownleader", "x-consul-lastcontact", "x-cache"].map((name) => headers[name]),
    ["application/json", "false", "0", "HIT"],
  );
  assert.ok(index > 0);
  assert.deepEqual([body, pretty.body, head.body], ['{"web":[]}', '{\n    "web": []\n}\n', ""]);
  assert.deepEqual([pretty.index, head.index], [index, index]);
});

test("wait is read as Consul reads it", () => {
  const waits = {
    "": 300_000,
    "0": 300_000,
    "0s": 300_000,
    "120000ms": 120_000,
    "1m0s": 60_000,
    "1h": 600_000,
  };

  for (const [wait, waitMs] of Object.entries(waits)) {
    const read = parseRead(`/v1/${WEB}`, new URLSearchParams({ wait }), "dc1");
    assert.equal(read.kind === "catalog" && read.waitMs, waitMs, wait);
  }
});

test("what is not offered is refused, and never looks like an empty result", async (t) => {
  const { ask, publish } = await startConsulApi(t);
  publish(CLUSTERS);
  const refusals: readonly (readonly [string, number, RegExp])[] = [
    ["kv/config?recurse", 501, /not supported.*health\/service\/NAME/],
    ["session/list", 501, /not supported/],
    ["health/connect/web", 501, /not supported/],
    [`${WEB}?filter=Service.Port==80`, 400, /filter parameter is not supported/],
    [`${WEB}?ns=team`, 400, /ns parameter/],
    [`${WEB}?partition=team`, 400, /partition parameter/],
    [`${WEB}?peer=other`, 400, /peer parameter/],
    [`${WEB}?dc=dc2`, 500, /^No path to datacenter "dc2".*"dc1"/],
    [`${WEB}?passing=yes`, 400, /Invalid passing "yes"/],
    [`${WEB}?index=-1`, 400, /Invalid index/],
    [`${WEB}?wait=30`, 400, /Invalid wait "30".*30s/],
    [`${WEB}?wait=-1s`, 400, /Invalid wait/],
    [`${WEB}?stale&consistent`, 400, /exclude each other/],
    ["health/service/", 400, /Invalid service name/],
    ["health/service/%ff", 400, /Invalid service name/],
    ["health/state/up", 400, /Invalid check state "up"/],
  ];

  for (const [path, status, message] of refusals) {
    const reply = await ask(path);
    assert.equal(reply.status, status, path);
    assert.match(reply.body, message);
  }
  assert.equal((await ask(`${WEB}?tag=${"x".repeat(9_000)}`)).status, 431);
});

test("refused writes are counted, logged once, and reported for an hour without the client's text", async (t) => {
  const { ask, log, refusedWrites, clock } = await startConsulApi(t);

  const reply = await ask("agent/service/register?token=hunter2", { method: "PUT" });
  await ask("kv/hunter2", { method: "DELETE" });

  assert.deepEqual([reply.status, reply.headers.allow], [405, "GET, HEAD"]);
  assert.match(reply.body, /register=false/);
  assert.equal(log.length, 1);
  assert.match(log.join(), /consul\.write_refused.*PUT \/v1\/agent\/service\/register from 127\.0\.0\.1/);
  const warningAfter = (ms: number) => refusedWritesWarning(refusedWrites.current, clock.monotonicMs() + ms);
  assert.match(warningAfter(0)?.message ?? "", /refused 2 writes, most recently DELETE \/v1\/kv from/);
  assert.equal(warningAfter(3_600_000), null);
});

test("without a token, only addresses and localhost are accepted as the host", async (t) => {
  const { ask } = await startConsulApi(t);

  assert.equal((await ask("agent/self", { headers: { host: "consul:8500" } })).status, 403);
  assert.equal(
    (await ask("agent/self", { headers: { host: "localhost:8500", "x-consul-token": "any" } })).status,
    200,
  );
});

test("a token is accepted in all three places and under any host name, and is required", async (t) => {
  const { ask, log, refusedWrites } = await startConsulApi(t, { token: "hunter2" });
  const statusesWith = async (token: string): Promise<readonly number[]> => [
    (await ask("agent/self", { headers: { "x-consul-token": token, host: "consul:8500" } })).status,
    (await ask("agent/self", { headers: { authorization: `Bearer ${token}` } })).status,
    (await ask(`agent/self?token=${token}`)).status,
  ];

  assert.deepEqual(await statusesWith("hunter2"), [200, 200, 200]);
  assert.deepEqual(await statusesWith("hunter"), [403, 403, 403]);
  assert.deepEqual(await statusesWith(""), [403, 403, 403]);
  assert.equal((await ask("agent/service/register", { method: "PUT" })).status, 403);
  assert.deepEqual([log, refusedWrites.current], [[], null]);
});

test("the token file is read again, and must have a token at the start", async (t) => {
  const tokenFile = join(await temporaryFolder(t), "tokens");
  await assert.rejects(startConsulApi(t, { tokenFile }), { code: "CONFIG_UNREADABLE" });
  await writeFile(tokenFile, "\n");
  await assert.rejects(startConsulApi(t, { tokenFile }), /token_file .* is empty/);
  await writeFile(tokenFile, "old\r\nboth\n");
  const { ask, clock } = await startConsulApi(t, { tokenFile });
  const statuses = async (): Promise<readonly number[]> => {
    await clock.advance(1_000);
    return Promise.all(
      ["old", "both", "new"].map(async (token) => (await ask(`agent/self?token=${token}`)).status),
    );
  };

  assert.deepEqual(await statuses(), [200, 200, 403]);
  await writeFile(tokenFile, "both\nnew\n");
  assert.deepEqual(await statuses(), [403, 200, 200]);
  await rm(tokenFile);
  assert.deepEqual(await statuses(), [403, 200, 200]);
});

test("blocking queries are limited, others still work, and a closed connection frees its slot", async (t) => {
  const { ask, publish, clock, log } = await startConsulApi(t, { connectionsMax: 40 });
  publish(CLUSTERS);
  const { index } = await ask(WEB);
  await until(() => clock.pendingTimers === 0, "the response is sent");
  const blocking = `${WEB}?index=${index}&wait=2s`;
  const leaving = new AbortController();
  const left = assert.rejects(ask(blocking, { signal: leaving.signal }));
  const waiting = Array.from({ length: 35 }, () => ask(blocking));
  await until(() => clock.pendingTimers === 36, "36 queries wait");

  assert.equal((await ask(blocking)).status, 429);
  assert.match(log.join(), /consul\.limit_reached.*36 blocking queries/);
  assert.equal((await ask(WEB)).status, 200);
  leaving.abort();
  await left;
  await until(() => clock.pendingTimers === 35, "the closed connection is noticed");
  waiting.push(ask(blocking));
  await until(() => clock.pendingTimers === 36, "its slot is used again");
  await clock.advance(2_000);

  assert.deepEqual(new Set((await Promise.all(waiting)).map((reply) => reply.index)), new Set([index]));
});

test("requests that arrive together are handled in several turns, so that health checks can run between them", async (t) => {
  const { port, ask, refusedWrites } = await startConsulApi(t, { connectionsMax: 200 });
  const sockets = Array.from({ length: 150 }, () => connect(port, "127.0.0.1").on("error", () => undefined));
  atEnd(t, () => sockets.forEach((socket) => socket.destroy()));
  await Promise.all(sockets.map((socket) => once(socket, "connect")));
  // The server accepts connections in order, so it has all of them when it responds.
  await ask("agent/self");

  for (const socket of sockets) socket.write("PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n");

  const handled = (): number => refusedWrites.current?.count ?? 0;
  while (handled() < sockets.length) {
    const before = handled();
    await nextTurn();
    assert.ok(handled() - before <= 50, `${handled() - before} requests in one turn`);
  }
});

test("closing the server ends the queries that wait", async (t) => {
  const { ask, publish, clock, close } = await startConsulApi(t);
  publish(CLUSTERS);
  const { index } = await ask(WEB);
  await until(() => clock.pendingTimers === 0, "the response is sent");
  const ended = assert.rejects(ask(`${WEB}?index=${index}`), { code: "ECONNRESET" });
  await until(() => clock.pendingTimers === 1, "the query waits");

  await close();

  await ended;
  await until(() => clock.pendingTimers === 0, "its timer is cancelled");
});

test("a port that is in use is an error", async (t) => {
  const { port } = await startConsulApi(t);

  await assert.rejects(startConsulApi(t, { port }), {
    code: "LISTEN_FAILED",
    message: new RegExp(`^Cannot listen on 127.0.0.1:${port} for the Consul API`),
  });
});
