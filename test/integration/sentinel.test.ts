/** Redis Sentinel clients only need a new address to discover a cluster's primary from clusterduck. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";

test("a client in Sentinel mode keeps writing through a switchover, and loses no write", async (t) => {
  const { port, promote, next } = await startSentinelCluster(t);
  const client = new Redis({
    sentinels: [{ host: "127.0.0.1", port }],
    name: "cache",
    maxRetriesPerRequest: null,
    sentinelRetryStrategy: () => 100,
  });
  client.on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  const written: string[] = [];
  const write = async (count: number) => {
    for (let left = count; left > 0; left--) {
      const key = `k${written.length}`;
      await until(async () => (await client.set(key, "1").catch(() => "")) === "OK", `${key} is written`);
      written.push(key);
    }
  };
  await write(50);

  const changing = promote();
  await write(200);
  await changing;
  await write(50);

  const primary = new Redis(next.port, "127.0.0.1");
  atEnd(t, () => primary.disconnect());
  assert.equal(await primary.exists(...written), written.length);
  assert.equal((await primary.role())[0], "master");
});

test("queries get the same replies as from Sentinel, and subscribers are notified of a switchover", async (t) => {
  const { port, promote, old, next } = await startSentinelCluster(t);
  const querier = new Redis(port, "127.0.0.1", { enableReadyCheck: false });
  const subscriber = new Redis(port, "127.0.0.1", { enableReadyCheck: false });
  atEnd(t, () => [querier, subscriber].forEach((each) => each.disconnect()));
  const sentinel = (...args: readonly string[]): Promise<unknown> => querier.call("SENTINEL", ...args);
  const received: string[] = [];
  subscriber.on("pmessage", (_pattern, channel: string, text: string) => received.push(`${channel} ${text}`));
  await subscriber.psubscribe("[+]*s[lw][ai]*");

  assert.deepEqual(await sentinel("get-master-addr-by-name", "cache"), ["127.0.0.1", String(old.port)]);
  assert.equal(await sentinel("get-master-addr-by-name", "other"), null);
  await assert.rejects(sentinel("replicas", "other"), /^ReplyError: ERR No such master with that name$/);
  await assert.rejects(
    sentinel("failover", "cache"),
    /^ReplyError: NOPERM SENTINEL FAILOVER requires authentication/,
  );
  assert.match(String(await sentinel("ckquorum", "cache")), /^OK 1 usable Sentinels\. /);
  assert.deepEqual(await sentinel("is-master-down-by-addr", "127.0.0.1", String(old.port), "0", "*"), [
    0,
    "*",
    0,
  ]);
  assert.match(String(await sentinel("myid")), /^[0-9a-f]{40}$/);
  assert.deepEqual(await sentinel("config", "get", "resolve*"), ["resolve-hostnames", "yes"]);
  // Clients match this exact error text to decide that they can continue without a password.
  await assert.rejects(querier.auth("any"), /without any password configured for the default user/);
  assert.equal(await querier.auth("default", "any"), "OK");
  const [record] = (await sentinel("masters")) as readonly (readonly string[])[];
  assert.deepEqual(record?.slice(0, 6), ["name", "cache", "ip", "127.0.0.1", "port", String(old.port)]);
  assert.deepEqual(record?.slice(8, 10), ["flags", "master"]);
  assert.match(
    String(await querier.info()),
    new RegExp(`master0:name=cache,status=ok,address=127.0.0.1:${old.port},slaves=1,sentinels=1\r\n`),
  );
  assert.match(await inline(port, "PING"), /^\+PONG\r\n$/);
  assert.match(await inline(port, "*2\r\n$5\r\nHELLO\r\n$1\r\n3"), /^%6\r\n\$6\r\nserver/);
  assert.match(await inline(port, `PSUBSCRIBE ${"*".repeat(201)}`), /^-ERR Too many subscriptions/);
  assert.match(await inline(port, `*1\r\n$99999\r\n${"a".repeat(99_999)}`), /^-ERR Protocol error/);

  await promote();

  await until(() => received.length >= 2, "the change is announced");
  assert.deepEqual(received, [
    `+switch-master cache 127.0.0.1 ${old.port} 127.0.0.1 ${next.port}`,
    `+slave slave 127.0.0.1:${old.port} 127.0.0.1 ${old.port} @ cache 127.0.0.1 ${next.port}`,
  ]);
  assert.deepEqual(await sentinel("get-master-addr-by-name", "cache"), ["127.0.0.1", String(next.port)]);
});

longTest(
  "a client with the password can query and trigger a switchover, and the password changes without a restart",
  async (t) => {
    const file = join(await temporaryFolder(t), "password");
    writeFileSync(file, "first\n");
    const { port, old, next } = await startSentinelCluster(t, `password_file: ${file}`);
    const send = lineClient(t, connect(port, "127.0.0.1"));

    assert.match(await send("PING"), /^-NOAUTH Authentication required\.\r\n$/);
    assert.match(await send("SENTINEL masters"), /^-NOAUTH /);
    assert.match(
      await send("HELLO 3"),
      /^-NOAUTH HELLO must be called with the client already authenticated/,
    );
    assert.match(await send("HELLO 3 AUTH default wrong"), /^-WRONGPASS invalid username-password pair/);
    assert.match(await send("AUTH other first"), /^-WRONGPASS /);
    assert.match(await send("HELLO 3 AUTH default first SETNAME a"), /^%6\r\n/);
    assert.match(await send("SENTINEL set cache quorum 1"), /^\+OK/);
    assert.match(await send("SENTINEL set cache quorum 2"), /^-ERR Cannot set 'quorum': .*config edit/);
    assert.match(await send("SENTINEL reset c*"), /^:1\r\n$/);

    writeFileSync(file, "first\nsecond\n");
    const client = new Redis({
      sentinels: [{ host: "127.0.0.1", port }],
      name: "cache",
      sentinelPassword: "second",
      maxRetriesPerRequest: null,
    });
    client.on("error", () => undefined);
    atEnd(t, () => client.disconnect());
    assert.equal(await client.set("before", "1"), "OK");
    assert.match(await send("SENTINEL failover cache"), /^\+OK\r\n$/);

    assert.match(await send("SENTINEL get-master-addr-by-name cache"), new RegExp(`\r\n${next.port}\r\n$`));
    await until(
      async () => (await client.set("after", "1").catch(() => "")) === "OK",
      "the client writes on",
    );
    assert.deepEqual(await client.config("GET", "port"), ["port", String(next.port)]);
    await old.kill("SIGKILL");
    await until(
      async () => /^-NOGOODSLAVE /.test(await send("SENTINEL failover cache")),
      "no replica can be promoted",
    );
  },
);

longTest("with a certificate, the port accepts only TLS", async (t) => {
  const authority = await createTlsTier();
  atEnd(t, () => authority.remove());
  const { ca, cert, key } = await authority.issue("member", "c1", { hosts: ["127.0.0.1"] });
  const { port, old } = await startSentinelCluster(t, `tls: {cert: ${cert}, key: ${key}}`);

  const client = new Redis({
    sentinels: [{ host: "127.0.0.1", port }],
    name: "cache",
    enableTLSForSentinelMode: true,
    sentinelTLS: { ca: readFileSync(ca) },
    maxRetriesPerRequest: null,
  });
  client.on("error", () => undefined);
  atEnd(t, () => client.disconnect());

  assert.deepEqual(await client.config("GET", "port"), ["port", String(old.port)]);
  assert.equal(await inline(port, "PING").catch(() => "cut off"), "cut off");
});

longTest(
  "an agent gives the same replies as the coordinators, even after it restarts without them",
  async (t) => {
    const folder = await temporaryFolder(t);
    const { port: coordinatorPort, old, next, promote, grpc, coordinator } = await startSentinelCluster(t);
    const port = await freePort();
    const file = join(folder, "agent.yaml");
    writeFileSync(file, `agent: {id: a2, coordinators: ["${grpc}"], state_dir: agent, sentinel: ${port}}\n`);
    const start = (): RunningProgram => {
      const program = runProgram("duck-agent", ["-c", file]);
      atEnd(t, () => program.kill());
      return program;
    };
    const querier = new Redis(port, "127.0.0.1", { enableReadyCheck: false, maxRetriesPerRequest: null });
    querier.on("error", () => undefined);
    atEnd(t, () => querier.disconnect());
    const sentinel = (...args: readonly string[]): Promise<unknown> => querier.call("SENTINEL", ...args);
    const untilPrimaryIs = (server: { readonly port: number }) =>
      until(async () => {
        const answer = await sentinel("get-master-addr-by-name", "cache");
        return isDeepStrictEqual(answer, ["127.0.0.1", String(server.port)]);
      }, `the agent tells ${server.port}`);

    const agent = start();
    await untilPrimaryIs(old);
    const [peer] = (await sentinel("sentinels", "cache")) as readonly (readonly string[])[];
    assert.deepEqual(peer?.slice(2, 6), ["ip", "127.0.0.1", "port", String(coordinatorPort)]);
    assert.match(String(await sentinel("ckquorum", "cache")), /^OK 1 usable/);
    await assert.rejects(sentinel("failover", "cache"), /NOPERM .*is not available on an agent/);
    await promote();
    await untilPrimaryIs(next);

    await coordinator.kill();
    await until(
      async () =>
        /^ReplyError: NOQUORUM 0 usable/.test(String(await sentinel("ckquorum", "cache").catch(String))),
      "the agent reports that there is no quorum",
    );
    await untilPrimaryIs(next);
    const storedPrimary = new RegExp(`"primary":{"host":"127.0.0.1","port":${next.port},`);
    await until(
      () => storedPrimary.test(readFileSync(join(folder, "agent", "assignment.json"), "utf8")),
      "the agent has stored the primary",
    );
    await agent.kill();
    start();
    await untilPrimaryIs(next);
  },
);

test("a client that reaches the former primary after a switchover is disconnected once it writes", async (t) => {
  const { promote, old } = await startSentinelCluster(t);
  await promote();

  const client = new Redis(old.port, "127.0.0.1", { retryStrategy: () => null }).on("error", () => undefined);
  atEnd(t, () => client.disconnect());

  await assert.rejects(client.set("key", "1"), /READONLY/);
  await until(async () => /closed/.test(await client.set("key", "1").catch(String)), "it is disconnected");
});

async function startSentinelCluster(t: TestContext, options = "") {
  const old = await startRedis();
  const config = { replicaof: `127.0.0.1 ${old.port}` };
  const next = await startRedis({ config });
  atEnd(t, () => Promise.all([old.stop(), next.stop()]));
  const port = await freePort();
  const clusters = `clusters: {cache: {type: redis, nodes: ["${old.addr}", "${next.addr}"], health_checks: [{type: info, every: 200ms, timeout: 5s}]}}`;
  const yaml = coordinatorYaml(
    clusters,
    `listen: "127.0.0.1:${await freePort()}", http: off, sentinel: {listen: ${port}, ${options}}`,
  );
  const { grpc, program: coordinator } = await startCoordinatorProgram(t, yaml);
  const duckctl = (...args: readonly string[]) => runDuckctl(args, { env: { DUCK_SERVER: grpc } });
  await succeed({ duckctl }, "wait", "nodes", "cache", "--timeout", "1m");
  await until(async () => / replica /.test((await duckctl("nodes", "list")).out), "the roles are known");
  const promote = async (): Promise<void> => {
    const { code, err } = await duckctl("nodes", "promote", "cache", next.addr);
    assert.equal(code, 0, err);
  };
  return { port, promote, old, next, grpc, coordinator };
}

/** Returns a function that sends one line on the socket and resolves with the reply. */
function lineClient(t: TestContext, socket: Socket): (line: string) => Promise<string> {
  atEnd(t, () => socket.destroy());
  return async (line) => {
    socket.write(`${line}\r\n`);
    const [data] = (await once(socket, "data")) as [Buffer];
    return data.toString();
  };
}

/** Sends one line on a new connection and resolves with the first chunk of the reply. */
function inline(port: number, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1", () => socket.write(`${text}\r\n`));
    socket.once("data", (data) => {
      resolve(data.toString());
      socket.destroy();
    });
    socket.once("error", reject).once("close", () => reject(new Error("closed")));
  });
}
