import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../../common/async/clock.js";
import { endpointLoader } from "../../../common/redis/endpoint.js";
import { RedisConnection } from "../../../common/redis/resp/connection.js";
import { atEnd } from "../../../test/support/at-end.js";
import { startRedis } from "../../../test/support/redis-server.js";
import type { RedisServerOptions } from "../../../test/support/redis-server.js";
import { RedisDriver } from "./driver.js";
import type { DriverOptions } from "./driver.js";
import type { LeaderToken } from "./takeover.js";

const TOKEN = { installation: "one", term: 9, node: "cache//run/my redis.sock" };

async function setUp(t: TestContext, config: RedisServerOptions["config"] = {}) {
  const server = await startRedis({ config });
  atEnd(t, () => server.stop());
  const leader = (token: Partial<LeaderToken>, options: Partial<DriverOptions> = {}): RedisDriver => {
    const driver = new RedisDriver({
      addr: server.addr,
      checks: [],
      clock: systemClock,
      timeoutMs: null,
      leader: { token: () => ({ ...TOKEN, ...token }), isNode: () => true },
      ...options,
    });
    atEnd(t, () => driver.close());
    return driver;
  };
  return { server, leader };
}

for (const [who, token, runs] of [
  ["the next leader", { term: 10 }, false],
  ["the same leader on a new connection", {}, false],
  ["a deposed leader, or a restored one with a lower term,", { term: 8 }, true],
  ["another installation", { installation: "two", term: 10 }, true],
  ["the same leader under the server's second address", { node: "cache/alias:1" }, true],
] as const)
  test(`a command ${runs ? "still runs" : "never runs"} after ${who} has read a status`, async (t) => {
    const { leader } = await setUp(t);
    const [first, second] = [leader({}), leader(token)];
    await first.status();

    assert.equal((await second.status()).role, "primary");
    await first.detach().catch(() => undefined);

    assert.equal((await second.status()).role, runs ? "fenced" : "primary");
  });

test("the status shows a late command that runs just before its connection is closed", async (t) => {
  const { server, leader } = await setUp(t);
  const former = leader({});
  await former.status();
  const connection = new RedisConnection(endpointLoader([], server.addr), () => undefined);
  const send = connection.send.bind(connection);
  let late: Promise<void> | undefined;
  connection.send = async (name, args) => {
    if (args[0] === "KILL") late = former.detach();
    if (late !== undefined) await late;
    return send(name, args);
  };

  const status = await leader({ term: 10 }, { connect: () => connection }).status();

  assert.equal(status.role, "fenced");
});

for (const [what, config] of [
  ["CLIENT LIST is denied", { user: "default on nopass ~* +@all -client|list" }],
  ["CLIENT SETNAME is denied", { user: "default on nopass ~* +@all -client|setname" }],
  ["CLIENT KILL is denied", { user: "default on nopass ~* +@all -client|kill" }],
  ["CLIENT is renamed", { "rename-command": "CLIENT hidden" }],
] as const)
  test(`a leader works, and does not repeat the attempt, if ${what}`, async (t) => {
    const { leader } = await setUp(t, config);
    await leader({}).status();
    const next = leader({ term: 10 });
    const { errorReplies } = await next.status();

    await next.detach();

    const status = await next.status();
    assert.deepEqual([status.role, status.errorReplies], ["fenced", errorReplies]);
  });

test("another process at the node's address gets no takeover", async (t) => {
  const { leader } = await setUp(t);
  const driver = leader({}, { leader: { token: () => TOKEN, isNode: () => false } });

  await driver.status();

  assert.equal((await driver.commandStats()).has("cmdstat_client|list"), false);
});

test("a client list above the usual size limit of a reply is read, and only once", async (t) => {
  const { server, leader } = await setUp(t);
  const application = connect(server.port, "127.0.0.1").on("error", () => undefined);
  atEnd(t, () => application.destroy());
  application.write(`*3\r\n$6\r\nCLIENT\r\n$7\r\nSETNAME\r\n$2000000\r\n${"x".repeat(2_000_000)}\r\n`);
  await once(application, "data");
  const driver = leader({});

  await driver.status();
  await driver.status();

  assert.match((await driver.commandStats()).get("cmdstat_client|list") ?? "", /^calls=1,/);
});

test("a leader's connection is not an application's", async (t) => {
  const { server, leader } = await setUp(t);
  const application = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => application.disconnect());
  await application.ping();
  const driver = leader({});

  await driver.status();

  assert.equal((await driver.applicationClients())?.length, 1);
});
