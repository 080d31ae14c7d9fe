import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../../common/async/clock.js";
import { parseConfigText } from "../../../common/config/load.js";
import { atEnd } from "../../../test/support/at-end.js";
import { freePort } from "../../../test/support/free-port.js";
import { startRedis } from "../../../test/support/redis-server.js";
import { createTlsTier } from "../../../test/support/tls.js";
import { until } from "../../../test/support/until.js";
import { RedisDriver } from "./driver.js";

test("routes replace DNS in connections and REPLICAOF, and callers see only names", async (t) => {
  const [primary, replica] = await Promise.all([startRedis(), startRedis()]);
  atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
  const routes = () => ({ "a.test:1": primary.addr, "lost.test:1": primary.addr, "b.test:1": replica.addr });
  const driver = new RedisDriver({
    addr: "b.test:1",
    checks: [],
    clock: systemClock,
    timeoutMs: null,
    routes,
  });
  atEnd(t, () => driver.close());

  await driver.status();
  await driver.replicateFrom("a.test:1");

  assert.equal((await driver.info()).get("master_host"), "127.0.0.1");
  assert.equal((await driver.status()).source, "a.test:1");
  assert.equal((await driver.countedStatus()).source, "a.test:1");
});

test("a command is never sent to a process that started after the last status", async (t) => {
  const config = { replicaof: "127.0.0.1 0" };
  const first = await startRedis({ config });
  atEnd(t, () => first.stop());
  let isLost = false;
  const onLoss = (): void => void (isLost = true);
  const driver = new RedisDriver({
    addr: first.addr,
    checks: [],
    clock: systemClock,
    timeoutMs: null,
    onLoss,
  });
  atEnd(t, () => driver.close());
  const before = await driver.status();

  await first.kill("SIGKILL");
  const second = await startRedis({ port: first.port, config });
  atEnd(t, () => second.stop());
  await until(() => isLost, "the connection is closed");

  await assert.rejects(driver.promote(), { code: "UNREACHABLE" });
  const after = await driver.status();
  assert.notEqual(after.runId, before.runId);
  assert.equal(after.role, "fenced");
});

for (const [transport, end] of [
  ["TCP", "times out"],
  ["TCP", "is given up"],
  ["TLS", "times out"],
])
  test(`a command that ${end} over ${transport} before it reaches the server's host never runs`, async (t) => {
    const authority = await createTlsTier();
    atEnd(t, () => authority.remove());
    const files = await authority.issue("member", "redis", { hosts: ["127.0.0.1"] });
    const tlsPort = await freePort();
    const server = await startRedis({
      config: {
        replicaof: "127.0.0.1 0",
        "tls-port": String(tlsPort),
        "tls-auth-clients": "no",
        "tls-cert-file": files.cert,
        "tls-key-file": files.key,
      },
    });
    atEnd(t, () => server.stop());
    const check = { type: "info", ...(transport === "TLS" && { tls: { ca_file: files.ca } }) };
    const yaml = `clusters: ${JSON.stringify({ cache: { type: "redis", health_checks: [check] } })}`;
    const { checks } = parseConfigText(yaml, "test.yaml", {}).replicated.clusters.cache;
    const addr = transport === "TLS" ? `127.0.0.1:${tlsPort}` : server.addr;
    const driver = new RedisDriver({ addr, checks, clock: systemClock, timeoutMs: 2_000 });
    atEnd(t, () => driver.close());
    await driver.status();

    // The first command fills the stopped server's receive buffer, so the second waits in the sender's kernel.
    await server.kill("SIGSTOP");
    const sent = Promise.allSettled([driver.setConfig("masterauth", "x".repeat(300_000)), driver.promote()]);
    if (end === "is given up") driver.disconnect();
    await sent;
    await server.kill("SIGCONT");

    await until(
      async () => (await driver.info()).get("connected_clients") === "1",
      "the old connection ends",
    );
    assert.equal((await driver.status()).role, "fenced");
  });

test("a client key that does not match its certificate fails the command, and leaves no connection", async (t) => {
  const authority = await createTlsTier();
  atEnd(t, () => authority.remove());
  const [own, other] = [await authority.issue("member", "one"), await authority.issue("member", "two")];
  const check = { type: "info", tls: { ca_file: own.ca, cert_file: own.cert, key_file: other.key } };
  const yaml = `clusters: ${JSON.stringify({ cache: { type: "redis", health_checks: [check] } })}`;
  const { checks } = parseConfigText(yaml, "test.yaml", {}).replicated.clusters.cache;
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const plain = new RedisDriver({ addr: server.addr, checks: [], clock: systemClock, timeoutMs: null });
  atEnd(t, () => plain.close());

  for (const addr of [`127.0.0.1:${await freePort()}`, server.addr]) {
    const driver = new RedisDriver({ addr, checks, clock: systemClock, timeoutMs: null });
    await assert.rejects(driver.status(), /key/);
  }

  await until(async () => (await plain.info()).get("connected_clients") === "1", "no connection is left");
});

for (const [why, config, canChangeRole] of [
  ["REPLICAOF is renamed", { "rename-command": "REPLICAOF hidden" }, true],
  ["the ACL allows only SLAVEOF", { user: "default on nopass +info +ping +slaveof" }, true],
  ["the ACL allows neither command", { user: "default on nopass +info +ping" }, false],
] as const)
  test(`a primary ${canChangeRole ? "is" : "cannot be"} fenced when ${why}, and probing that changes nothing`, async (t) => {
    const server = await startRedis({ config });
    atEnd(t, () => server.stop());
    const driver = new RedisDriver({ addr: server.addr, checks: [], clock: systemClock, timeoutMs: null });
    atEnd(t, () => driver.close());
    await driver.status();

    assert.equal(await driver.canChangeRole(), canChangeRole);
    assert.equal((await driver.status()).role, "primary");

    const fenced = driver.fence({ hasRestarted: true });
    if (canChangeRole) await fenced;
    else await assert.rejects(fenced, { code: "CONFLICT", hint: /\+replicaof/ });
    assert.equal((await driver.status()).role, canChangeRole ? "fenced" : "primary");
  });

for (const [change, before, after, password] of [
  ["changed", "old", "new", "[new, old]"],
  ["changed back", "new", "old", "[new, old]"],
  ["set for the first time", "", "new", "new"],
] as const)
  test(`masterauth follows a password that was ${change} while the driver was connected`, async (t) => {
    const yaml = `clusters: {cache: {type: redis, health_checks: [{type: info, password: ${password}}]}}`;
    const checks = parseConfigText(yaml, "test.yaml", {}).replicated.clusters.cache?.checks ?? [];
    const start = async () => {
      const server = await startRedis();
      atEnd(t, () => server.stop());
      const admin = new Redis(server.port, "127.0.0.1");
      atEnd(t, () => admin.disconnect());
      const driver = new RedisDriver({ addr: server.addr, checks, clock: systemClock, timeoutMs: null });
      atEnd(t, () => driver.close());
      return [driver, admin] as const;
    };
    const [[primary, primaryAdmin], [replica, replicaAdmin]] = [await start(), await start()];
    await primaryAdmin.config("SET", "requirepass", before);
    await replicaAdmin.config("SET", "masterauth", before);
    await Promise.all([primary.status(), replica.status()]);

    await primaryAdmin.config("SET", "requirepass", after);

    assert.equal(await replica.setMasterAuth(primary), true);
    assert.equal(await replica.getConfig("masterauth"), after);
    assert.equal(await replica.setMasterAuth(primary), false);
  });

test("masterauth is repaired after a rotation, and the operator's own credentials stay", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const admin = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => admin.disconnect());
  await admin.call("ACL", "SETUSER", "duck", "on", ">new", ">spare", "+@all");
  await admin.call("ACL", "SETUSER", "repl", "on", ">new", "+psync", "+replconf", "+ping");

  for (const [password, before, after] of [
    ["[new, old]", "duck:old", "duck:new"],
    ["new", "duck:old", "duck:new"],
    ["new", "duck:spare", "duck:spare"],
    ["[new, old]", "repl:old", "repl:new"],
    ["[new, old]", "repl:own", "repl:own"],
    ["[new, old]", "deleted:old", "duck:new"],
    ["new", ":", ":"],
  ] as const) {
    const yaml = `clusters: {cache: {type: redis, health_checks: [{type: info, username: duck, password: ${password}}]}}`;
    const checks = parseConfigText(yaml, "test.yaml", {}).replicated.clusters.cache?.checks ?? [];
    const driver = new RedisDriver({ addr: server.addr, checks, clock: systemClock, timeoutMs: null });
    atEnd(t, () => driver.close());
    const [user = "", secret = ""] = before.split(":");
    await admin.call("CONFIG", "SET", "masteruser", user, "masterauth", secret);
    await driver.status();

    assert.equal(await driver.setMasterAuth(driver), before !== after, before);

    assert.equal(`${await driver.getConfig("masteruser")}:${await driver.getConfig("masterauth")}`, after);
  }
});

test("the operator's masterauth stays while a server that the node may replicate from accepts it", async (t) => {
  const yaml =
    "clusters: {cache: {type: redis, health_checks: [{type: info, username: duck, password: new}]}}";
  const checks = parseConfigText(yaml, "test.yaml", {}).replicated.clusters.cache?.checks ?? [];
  const start = async () => {
    const server = await startRedis();
    atEnd(t, () => server.stop());
    const admin = new Redis(server.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());
    await admin.call("ACL", "SETUSER", "duck", "on", ">new", "+@all");
    const driver = new RedisDriver({ addr: server.addr, checks, clock: systemClock, timeoutMs: null });
    atEnd(t, () => driver.close());
    await driver.status();
    return { admin, driver };
  };
  const [{ admin, driver }, other] = await Promise.all([start(), start()]);

  for (const password of [Buffer.from([0x70, 0xe4, 0x73]), Buffer.from('pä "s'), Buffer.from("own")]) {
    await other.admin.call("ACL", "SETUSER", "duck", Buffer.concat([Buffer.from(">"), password]));
    await admin.call("CONFIG", "SET", "masteruser", "duck", "masterauth", password);

    assert.equal(await driver.setMasterAuth(other.driver), false);
    assert.equal(await driver.setMasterAuth(driver, [other.driver]), false);
  }

  await other.admin.call("ACL", "SETUSER", "duck", "<own");
  assert.equal(await driver.setMasterAuth(driver, [other.driver]), true);
});

test("concurrent checks of masterauth share a login, and a later check logs in again", async (t) => {
  const server = await startRedis();
  atEnd(t, () => server.stop());
  const admin = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => admin.disconnect());
  await admin.call("CONFIG", "SET", "requirepass", "new", "masterauth", "new");
  const yaml = "clusters: {cache: {type: redis, health_checks: [{type: info, password: [new, old]}]}}";
  const checks = parseConfigText(yaml, "test.yaml", {}).replicated.clusters.cache?.checks ?? [];
  const driver = new RedisDriver({ addr: server.addr, checks, clock: systemClock, timeoutMs: null });
  atEnd(t, () => driver.close());
  const connections = async () => Number((await driver.info()).get("total_connections_received"));
  const before = await connections();

  await Promise.all([1, 2, 3].map(() => driver.setMasterAuth(driver)));
  assert.equal(await connections(), before + 1);

  await driver.setMasterAuth(driver);
  assert.equal(await connections(), before + 2);
});
