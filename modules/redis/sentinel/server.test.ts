import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../../common/async/clock.js";
import { openFilesMax } from "../../../common/net/connection-limit.js";
import { atEnd } from "../../../test/support/at-end.js";
import { recordingLogger } from "../../../test/support/recording-logger.js";
import { startRedis } from "../../../test/support/redis-server.js";
import { until } from "../../../test/support/until.js";
import { KnownClusters } from "./known-clusters.js";
import { PortCapacity } from "./port/capacity.js";
import { startSentinel } from "./server.js";

test("a crashed server has a flag in the first reply, before any decision", async (t) => {
  const { primary, replica, flags, address } = await start(t);
  assert.deepEqual(await flags(), ["master", "slave"]);

  await replica.kill("SIGKILL");
  assert.deepEqual(await flags(), ["master", "slave,disconnected"]);
  await primary.kill("SIGKILL");
  assert.deepEqual(await flags(), ["master,disconnected", "slave,disconnected"]);
  assert.equal(await address(), primary.addr);
});

test("with a quorum, a server that the port has never reached, or that closes its clients, has no flag", async (t) => {
  const { primary, replica, flags } = await start(t);
  await replica.kill("SIGKILL");
  assert.deepEqual(await flags(), ["master", "slave"]);

  await clientOf(t, primary.port).client("KILL", "TYPE", "normal");

  assert.deepEqual(await flags(), ["master", "slave"]);
});

test("queries do not open a connection to the servers each", async (t) => {
  const { primary, flags } = await start(t);
  const server = clientOf(t, primary.port);
  const connections = async () => /total_connections_received:\d+/.exec(await server.info())[0];
  await flags();
  await server.ping();
  const before = await connections();

  for (let left = 20; left > 0; left--) await flags();

  assert.equal(await connections(), before);
});

test("without a quorum, the port vouches only for the servers that it reaches", async (t) => {
  const { primary, replica, flags, address, tier, client, port } = await start(t);
  tier.usable = 1;
  await replica.kill("SIGKILL");
  assert.deepEqual(await flags(), ["master", "s_down,slave,disconnected"]);
  assert.equal(await address(), primary.addr);

  await primary.kill("SIGKILL");

  assert.equal(await address(), undefined);
  assert.match(String(await client.call("SENTINEL", "masters")), /,flags,s_down,master,disconnected,/);
  assert.match(await client.info("sentinel"), /status=sdown/);
  const lettuce = clientOf(t, port);
  await lettuce.client("SETINFO", "lib-name", "Lettuce");
  assert.equal(await address(lettuce), primary.addr, "Lettuce would not ask another port");
  tier.usable = 2;
  assert.equal(await address(), primary.addr);
});

test("without a quorum, a primary that hangs is down after down_after, and subscribers learn of its return", async (t) => {
  const { primary, address, tier, port } = await start(t);
  const subscriber = clientOf(t, port);
  const events = [];
  await subscriber
    .on("pmessage", (_pattern, channel, text) => events.push(`${channel} ${text}`))
    .psubscribe("*");
  const ofPrimary = () => events.flatMap((event) => /^\S+(?= master)/.exec(event) ?? []);
  tier.usable = 1;

  await primary.kill("SIGSTOP");
  assert.equal(await address(), primary.addr, "a short stall changes nothing");
  await until(async () => (await address()) === undefined, "the primary is withheld");
  await primary.kill("SIGCONT");

  await until(() => ofPrimary().length >= 2, "its return is announced without a query");
  assert.deepEqual(ofPrimary().slice(0, 2), ["+sdown", "-sdown"]);
});

test("without a quorum, a primary is named again although the link to it is stuck", async (t) => {
  const { tier, address, clusters, groupsOf } = await start(t);
  const sockets = [];
  // After a partition, TCP can take two minutes to retransmit on a connection that was open.
  const server = createServer((socket) => {
    socket.on("error", () => undefined);
    if (sockets.push(socket) > 1) socket.on("data", () => socket.write("-NOAUTH\r\n"));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(t, () => void [server.close(), sockets.forEach((socket) => socket.destroy())]);
  clusters.update(groupsOf(server.address()));
  tier.usable = 1;

  await until(async () => (await address()) === undefined, "the primary is withheld");

  await until(async () => (await address()) !== undefined, "the primary is named", 20_000);
});

test("without a quorum or health checks, a primary that has been demoted is withheld", async (t) => {
  const { primary, replica, address, tier } = await start(t);
  const server = clientOf(t, primary.port);
  await clientOf(t, replica.port).config("SET", "repl-diskless-sync-delay", "0");
  await server.replicaof("127.0.0.1", replica.port);
  await until(async () => /master_link_status:up/.test(await server.info()), "it replicates");
  tier.usable = 1;

  assert.equal(await address(), undefined);

  await server.replicaof("NO", "ONE");
  await until(async () => (await address()) === primary.addr, "it is named again");
});

test("an election right after a failover does not withhold the new primary", async (t) => {
  const { primary, replica, address, tier, clusters, groupsOf } = await start(t);
  const [group] = groupsOf(replica, primary);
  const checkAsReplica = () => {
    const info = { isPrimary: false, isLinkUp: true, announcedAs: null };
    const progress = { repliedAtMs: systemClock.monotonicMs() };
    clusters.update([{ ...group, downAfterMs: 60_000, primary: { ...group.primary, info, progress } }]);
  };
  tier.usable = 1;

  checkAsReplica();

  assert.equal(await address(), replica.addr, "the last check predates the promotion");
  checkAsReplica();
  assert.equal(await address(), undefined);
});

test("a client that closes its side after the request, as netcat does, gets the reply", async (t) => {
  const { port, tier } = await start(t);
  tier.usable = 1;

  const reply = await connect(port, "127.0.0.1").end("SENTINEL master cache\r\nPING\r\n").toArray();

  assert.match(reply.join(""), /\bflags\b.*\+PONG\r\n$/s);
});

test("a failover between a client's query and its subscription is announced to that client only", async (t) => {
  const { primary, replica, address, client, port, switchOver } = await start(t);
  const messagesOf = async (subscriber) => {
    const messages = [];
    await subscriber.on("message", (_channel, text) => messages.push(text)).subscribe("+switch-master");
    await subscriber.ping();
    return messages;
  };
  const later = clientOf(t, port);
  await address();

  switchOver();
  await address(later);

  assert.deepEqual(await messagesOf(client), [`cache 127.0.0.1 ${primary.port} 127.0.0.1 ${replica.port}`]);
  assert.deepEqual(await messagesOf(later), []);
});

test("COMMAND, CLIENT INFO and the help commands describe the port", async (t) => {
  const { client } = await start(t);
  await client.client("SETNAME", "app");

  const commands = await client.call("COMMAND");

  assert.equal(commands.length, await client.call("COMMAND", "COUNT"));
  assert.deepEqual(commands.find(([name]) => name === "subscribe").slice(0, 2), ["subscribe", -2]);
  assert.match(await client.client("INFO"), /^id=\d+ addr=127\.0\.0\.1:\d+ name=app /);
  assert.ok((await client.client("HELP")).includes("TRACKING"));
});

test("thousands of clients from one address are served, and the first one beyond the limit is told why", async (t) => {
  // Both ends of each connection are in this process.
  const openFiles = Math.min(5_000, openFilesMax() - 200);
  const { port, client, linesOf } = await start(t, openFiles);
  const limit = Number(/maxclients:(\d+)/.exec(await client.info())[1]);
  const sockets = [];
  atEnd(t, () => sockets.forEach((socket) => socket.destroy()));
  const ping = async () => {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    sockets.push(socket);
    socket.write("PING\r\n");
    return String(await once(socket, "data"));
  };

  const replies = await Promise.all(Array.from({ length: limit - 1 }, ping));

  assert.ok(limit >= Math.floor(openFiles / 2));
  assert.deepEqual(new Set(replies), new Set(["+PONG\r\n"]));
  for (let left = 3; left > 0; left--) assert.equal(await ping(), "-ERR max number of clients reached\r\n");
  assert.equal(linesOf("sentinel.limit_reached").length, 1);
  assert.match(await client.info(), /rejected_connections:3\r/);
  sockets[0].destroy();
  await until(async () => (await ping()) === "+PONG\r\n", "the free slot is used");
});

/** The committed view calls both servers healthy, whatever happens to them. */
async function start(t, openFiles = 1_024) {
  const [primary, replica] = await Promise.all([startRedis(), startRedis()]);
  atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
  const groupsOf = (...servers) => {
    const [first, ...replicas] = servers.map(({ port }) => ({ host: "127.0.0.1", port, isDown: false }));
    return [{ name: "cache", primary: first, replicas, epoch: 0, downAfterMs: 1_000 }];
  };
  const clusters = new KnownClusters(systemClock, groupsOf(primary, replica));
  const tier = { id: "c1", others: [], quorum: 2, usable: 3 };
  const { logger, linesOf } = recordingLogger();
  const sentinel = await startSentinel({
    config: { listen: { host: "127.0.0.1", port: 0 }, username: null, passwordFile: null, tls: null },
    clusters,
    tier: () => tier,
    operations: null,
    capacity: new PortCapacity(openFiles, systemClock, logger),
    clock: systemClock,
  });
  atEnd(t, () => sentinel.close());
  const client = clientOf(t, sentinel.port);
  const flags = async () =>
    [
      await client.call("SENTINEL", "master", "cache"),
      ...(await client.call("SENTINEL", "replicas", "cache")),
    ].map((record) => record[record.indexOf("flags") + 1]);
  const address = async (from = client) =>
    (await from.call("SENTINEL", "get-master-addr-by-name", "cache"))?.join(":");
  const switchOver = () => clusters.update(groupsOf(replica, primary));
  const { port } = sentinel;
  return { primary, replica, port, client, tier, clusters, groupsOf, flags, address, switchOver, linesOf };
}

function clientOf(t, port) {
  const client = new Redis(port, "127.0.0.1", { enableReadyCheck: false }).on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  return client;
}
