/** Real servers that lack the data, and what Sentinel clients, DNS and a read frontend make of them. */
import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { Redis } from "ioredis";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisServer, RedisServerOptions } from "../support/redis-server.js";
import { until } from "../support/until.js";

test("readers get only the servers that have the data, also while the primary is dead", async (t) => {
  const connect = (port: number): Redis => {
    const client = new Redis({ port, protocol: 2, enableReadyCheck: false }).on("error", () => undefined);
    atEnd(t, () => client.disconnect());
    return client;
  };
  const start = async (source?: RedisServer, options: RedisServerOptions = {}) => {
    const config = { ...(source && { replicaof: `127.0.0.1 ${source.port}` }), ...options.config };
    const server = await startRedis({ ...options, config });
    atEnd(t, () => server.stop());
    return { ...server, client: connect(server.port) };
  };
  const [first, other] = [await start(), await start()];
  await first.client.set("key", "value");
  const valkey = { program: "valkey-server" } as const;
  const [next, good, older] = [await start(first, valkey), await start(first, valkey), await start(first)];
  const stranger = await start(other);
  const folder = await temporaryFolder(t);
  const [sentinelPort = 0, grpcPort = 0, dns = 0] = await freePorts(3);
  const nodes = JSON.stringify([first, next, good, older].map(({ addr }) => addr));
  const file = join(folder, "haproxy.cfg");
  const yaml = coordinatorYaml(
    `clusters: {cache: {type: redis, nodes: ${nodes}, health_checks: [{type: info, every: 200ms, timeout: 5s}]}}
balancers: {edge: {type: haproxy, mode: file, path: ${file}, reload: {command: "true"}, clusters: [cache], frontends: {reads: {bind: 1, cluster: cache, role: replica}}}}`,
    `listen: "127.0.0.1:${grpcPort}", http: off, sentinel: ${sentinelPort}`,
  );
  const { grpc } = await startCoordinatorProgram(t, yaml);
  const tier = { duckctl: (...args: readonly string[]) => runDuckctl(args, { env: { DUCK_SERVER: grpc } }) };
  const agentFile = join(folder, "agent.yaml");
  // `freePort` holds the UDP port on 127.0.0.1.
  await writeFile(
    agentFile,
    `agent: {id: a1, coordinators: "${grpc}", state_dir: agent, dns: "127.0.0.2:${dns}", http: false}`,
  );
  const agent = runProgram("duck-agent", ["-c", agentFile]);
  atEnd(t, () => agent.kill());
  const resolver = new Resolver({ timeout: 1_000 });
  resolver.setServers([`127.0.0.2:${dns}`]);
  const sentinel = connect(sentinelPort);
  const sorted = (ports: readonly number[]): number[] => ports.toSorted((left, right) => left - right);
  const sentinelOffers = async (): Promise<number[]> => {
    const listed = (await sentinel.call("SENTINEL", "REPLICAS", "cache").catch(() => [])) as string[][];
    const usable = listed.filter((fields) => !fields[fields.indexOf("flags") + 1]?.includes("s_down"));
    return sorted(usable.map((fields) => Number(fields[fields.indexOf("port") + 1])));
  };
  const untilOffered = (what: string, ...servers: readonly RedisServer[]) =>
    until(async () => {
      const records = await resolver.resolveSrv("replica.cache.service.duck").catch(() => []);
      const priority = Math.min(...records.map((each) => each.priority));
      const resolved = records.filter((each) => each.priority === priority).map(({ port }) => port);
      const lines = (await readFile(file, "utf8").catch(() => "")).split("\n");
      const routed = lines.flatMap(
        (line) => /^\s*server \S+:(\d+) (?!.*(?:disabled|backup))/.exec(line)?.[1] ?? [],
      );
      const expected = sorted(servers.map(({ port }) => port));
      return [await sentinelOffers(), resolved, [...new Set(routed)].map(Number)].every((ports) =>
        isDeepStrictEqual(sorted(ports), expected),
      );
    }, what);
  await untilOffered("the replicas are offered", next, good, older);

  await succeed(tier, "nodes", "promote", "cache", next.addr);
  await untilOffered("the former primary is offered", first, good, older);

  // Redis 7 flushes its data before it finds that it cannot read the RDB format of Valkey 9.
  await first.kill("SIGKILL");
  await older.client.replicaof("127.0.0.1", 0);
  await next.client.config("SET", "repl-backlog-size", "16384");
  for (let count = 0; count < 20; count++) await next.client.set("large", "x".repeat(100_000));
  await older.client.replicaof("127.0.0.1", next.port);
  await until(async () => (await older.client.dbsize().catch(() => 1)) === 0, "the older server is empty");
  await untilOffered("the server that cannot sync is withheld", good);

  const unsynced = await start(next, { ...valkey, config: { masterauth: "wrong", masteruser: "nobody" } });
  const add = async ({ addr }: RedisServer): Promise<void> => {
    await succeed(tier, "nodes", "add", "cache", addr);
    await until(async () => {
      assert.deepEqual(await sentinelOffers(), [good.port]);
      return !/unknown/.test((await tier.duckctl("nodes", "list", "cache")).out);
    }, `${addr} is checked`);
  };
  await add(unsynced);
  await add(stranger);
  // This is the reason only until its source is added, which the leader then makes a replica of the primary.
  await until(async () => {
    const { out } = await tier.duckctl("nodes", "list", "cache", "-o", "json");
    return out.includes("does not come from the cluster's primary");
  }, "the unrelated replica is explained");
  await add(other);
  await untilOffered("no added server is offered", good);
  await succeed(tier, "nodes", "remove", "cache", other.addr);

  await next.kill("SIGKILL");
  await until(
    async () =>
      new RegExp(`${good.addr} .*degraded`).test((await tier.duckctl("nodes", "list", "cache")).out),
    "the last replica has lost its link",
  );
  await untilOffered("the replica with the data is still offered", good);
  for (let count = 0; count < 10; count++) {
    const reader = new Redis({
      sentinels: [{ host: "127.0.0.1", port: sentinelPort }],
      name: "cache",
      role: "slave",
    });
    atEnd(t, () => reader.disconnect());
    assert.equal(await reader.get("key"), "value");
  }
});
