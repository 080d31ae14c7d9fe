/** The readiness checks that compare real servers with each other, and those of persistence and `wait_replicas`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Redis } from "ioredis";

import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { FailoverPolicy } from "../../common/config/schema/modules/failover-policy.js";
import type { InspectedServer } from "../../modules/redis/readiness/inspect.js";
import { serverChecks } from "../../modules/redis/readiness/server-checks.js";
import { atEnd } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { clusterOf } from "../support/cluster-config.js";
import { freePort } from "../support/free-port.js";
import { needNonLoopbackAddress } from "../support/needs.js";
import { check, only, replicaOf, send, start, untilLinked } from "../support/readiness.js";
import type { RedisServer } from "../support/redis-server.js";
import { until } from "../support/until.js";

const VALKEY = { program: "valkey-server" } as const;
const configure = (server: RedisServer, settings: Record<string, string>) =>
  send(server, "CONFIG", "SET", ...Object.entries(settings).flat());

test("an older server is warned about before a failover, and named as the cause afterwards", async (t) => {
  const old = await start(t);
  const newer = await start(t, replicaOf(old), VALKEY);
  await untilLinked(newer);

  const { items } = await check([old, newer]);
  const before = only(items, "version");
  assert.deepEqual([before.result, before.isInStatus, before.nodes], ["warning", true, [old.addr]]);
  assert.match(
    before.message,
    /^After a failover to \S+ \(Valkey 9\.\S+\), Redis 7\.0\.\d+ on \S+ would fail/,
  );
  assert.equal(only(items, "settings").result, "ok");

  await configure(newer, { "replica-priority": "0" });
  assert.equal(only((await check([old, newer])).items, "version").isInStatus, false);

  await send(newer, "REPLICAOF", "NO", "ONE");
  const late = await start(t, replicaOf(newer));
  const after = only((await check([late, newer])).items, "version");
  assert.ok(after.isInStatus);
  assert.match(after.message, /cannot sync from the primary \S+ \(Valkey 9\.\S+\): .* RDB format 11$/);
});

test("equal Valkey servers pass under their own version", async (t) => {
  const { items } = await check([await start(t, {}, VALKEY), await start(t, {}, VALKEY)]);

  assert.match(only(items, "version").message, /^Every node runs Valkey 9\./);
  assert.deepEqual([only(items, "settings").result, only(items, "replication-auth").result], ["ok", "ok"]);
});

test("fewer databases are advice, and fail once the others are in use", async (t) => {
  const primary = await start(t, { databases: "32" });
  const replica = await start(t, replicaOf(primary));
  await untilLinked(replica);
  await send(primary, "EVAL", "redis.call('select', 15) redis.call('set', 'a', 1)", "0");
  const unused = only((await check([primary, replica])).items, "settings");
  assert.deepEqual([unused.result, unused.isInStatus, unused.nodes], ["warning", false, [replica.addr]]);

  await send(primary, "EVAL", "redis.call('select', 16) redis.call('set', 'b', 1)", "0");
  await until(async () => (await send(replica, "INFO")).includes("unexpected_error_replies:1"), "it failed");

  const [databases, writes] = (await check([primary, replica])).items.filter(
    (item) => item.check === "settings",
  );
  assert.equal(databases?.result, "failed");
  assert.match(writes?.message ?? "", new RegExp(`^Replicated writes have failed on ${replica.addr}`));
});

test("different memory and request limits are named until they are equal", async (t) => {
  const usual = {
    maxmemory: "100mb",
    "maxmemory-policy": "noeviction",
    "replica-ignore-maxmemory": "yes",
    "proto-max-bulk-len": "512mb",
    "client-query-buffer-limit": "1gb",
  };
  const primary = await start(t, usual);
  await send(primary, "SETRANGE", "large", "10000000", "x");
  const replica = await start(t, { ...usual, ...replicaOf(primary) });
  await untilLinked(replica);
  const found = async () =>
    (await check([primary, replica])).items.filter((item) => item.check === "settings");

  for (const [change, isInStatus, expected] of [
    [{ maxmemory: "50mb" }, false, /^maxmemory is 52.4 MB .* rejects writes earlier/],
    [{ maxmemory: "5mb" }, true, /the data already exceeds.* rejects writes immediately/],
    [{ "maxmemory-policy": "allkeys-lru" }, false, /^maxmemory-policy is allkeys-lru/],
    [
      { "maxmemory-policy": "allkeys-lru", "replica-ignore-maxmemory": "no" },
      false,
      /as a replica it evicts/,
    ],
    [{ "proto-max-bulk-len": "1mb" }, false, /^proto-max-bulk-len is 1.0 MB/],
    [{ "client-query-buffer-limit": "1mb" }, false, /^client-query-buffer-limit is 1.0 MB/],
  ] as const) {
    await configure(replica, change);
    const item = (await found()).at(-1);
    assert.match(item?.message ?? "", expected);
    assert.deepEqual([item?.isInStatus, item?.nodes], [isInStatus, [replica.addr]]);
    await configure(replica, usual);
    assert.equal(only(await found(), "settings").result, "ok");
  }
});

test("a missing module is a problem, and an older one is advice", async (t) => {
  const { inspection } = await check([await start(t, {}, VALKEY), await start(t, {}, VALKEY)]);
  assert.deepEqual(inspection.servers[0]?.modules, { lua: 1 });
  const compare = (...modules: readonly InspectedServer["modules"][]) => {
    const servers = inspection.servers.map((server, at) => ({ ...server, modules: modules[at] ?? {} }));
    const cluster = clusterOf({ name: "cache" });
    return only(serverChecks(cluster, CONFIG_DEFAULTS.failover, { ...inspection, servers }), "settings");
  };

  const missing = compare({ json: 2, bf: 1 }, { bf: 1 });
  assert.match(missing.message, /^Module json is loaded on \S+ but not on /);
  assert.deepEqual([missing.isInStatus, missing.nodes], [true, [inspection.servers[1]?.addr]]);
  assert.match(compare({ json: 2 }, { json: 1 }).message, /^Module json is older on /);
  assert.equal(compare({ json: 2, lua: 1 }, { json: 2 }).result, "ok");
});

test("tls-replication has to match the ports in the node addresses", async (t) => {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const { certFile, keyFile } = authority.issue(["IP:127.0.0.1"]);
  const startWith = async (replication: string) => {
    const port = await freePort();
    const plain = await start(t, {
      "tls-port": String(port),
      "tls-cert-file": certFile,
      "tls-key-file": keyFile,
      "tls-ca-cert-file": authority.caFile,
      "tls-auth-clients": "no",
      "tls-replication": replication,
    });
    return { plain, tls: { addr: `127.0.0.1:${port}` } };
  };
  const [on, off] = [await startWith("yes"), await startWith("no")];

  const overTls = only(
    (await check([on.tls, off.tls], { tls: { ca_file: authority.caFile } })).items,
    "settings",
  );
  const plain = only((await check([on.plain, off.plain])).items, "settings");

  assert.deepEqual([overTls.result, overTls.nodes], ["failed", [off.tls.addr]]);
  assert.deepEqual([plain.result, plain.nodes], ["failed", [on.plain.addr]]);
});

test("settings that cannot be read are neither reported nor called equal", async (t) => {
  const config = { user: "default on nopass ~* +@all -config", appendonly: "yes" };

  const { items } = await check([await start(t, config), await start(t, { ...config, databases: "4" })]);

  assert.match(only(items, "settings").message, /needs CONFIG GET$/);
  assert.match(only(items, "persistence").message, /^appendfsync cannot be read/);
});

test("persistence passes only with an AOF, and states what a power loss costs", async (t) => {
  const server = await start(t);
  const aof = { appendonly: "yes", appendfsync: "everysec", "no-appendfsync-on-rewrite": "no" };
  const always = { ...aof, appendfsync: "always" };
  const wait = { waitReplicas: 1 };
  const cases: readonly (readonly [Record<string, string>, Partial<FailoverPolicy>, string, RegExp])[] = [
    [{ save: "3600 1" }, {}, "warning", /^Only RDB snapshots .*\(save 3600 1\).* since the last one$/],
    [{ save: "3600 1" }, wait, "warning", /including confirmed writes$/],
    [aof, {}, "ok", /loses up to 2 s of writes/],
    [{ ...aof, appendfsync: "no" }, {}, "warning", /about 30 s/],
    [aof, wait, "warning", /an operator may have to choose the primary/],
    [aof, { ...wait, waitAof: true }, "ok", /confirmed writes survive/],
    [always, wait, "ok", /survive a power loss/],
    [{ ...always, "no-appendfsync-on-rewrite": "yes" }, wait, "warning", /suspends appendfsync always/],
  ];

  for (const [settings, policy, result, expected] of cases) {
    await configure(server, settings);
    const item = only((await check([server], {}, { policy })).items, "persistence");
    assert.match(item.message, expected);
    assert.deepEqual([item.result, item.isInStatus], [result, false]);
  }
});

test("snapshots beside an AOF are reported on the node that has only snapshots", async (t) => {
  const [aof, snapshots] = [await start(t, { appendonly: "yes" }), await start(t, { save: "60 1" })];

  const item = only((await check([aof, snapshots])).items, "persistence");

  assert.deepEqual(item.nodes, [snapshots.addr]);
  assert.match(item.message, /depends on which node is the primary/);
});

test("wait_aof fails exactly on the servers where WAITAOF does not confirm a write", async (t) => {
  const policy = { waitReplicas: 1, waitAof: true };
  const aof = { appendonly: "yes", appendfsync: "always" };
  const confirming = await start(t, aof, VALKEY);
  const others = [
    await start(t, aof),
    await start(t, {}, VALKEY),
    await start(t, { ...aof, appendfsync: "no" }, VALKEY),
  ];

  for (const server of [confirming, ...others]) {
    const client = new Redis(server.port, "127.0.0.1");
    await client.set("key", "1");
    const reply = await client.call("WAITAOF", 1, 0, server === confirming ? 0 : 200).catch(() => "error");
    client.disconnect();
    const { result } = only((await check([server], {}, { policy })).items, "wait-settings");
    assert.equal(result, server === confirming ? "ok" : "failed");
    assert.equal(String(reply) === "1,0", server === confirming);
  }
});

test("what weakens wait_replicas is listed only when it is set", async (t) => {
  const flushing = await start(t, { "repl-diskless-load": "flush-before-load" }, VALKEY);
  const evicting = await start(t, { maxmemory: "100mb", "maxmemory-policy": "volatile-lru" }, VALKEY);

  const off = await check([flushing, evicting]);
  const on = await check([flushing, evicting], {}, { policy: { waitReplicas: 1 } });

  assert.doesNotMatch(JSON.stringify(off.items), /confirmed|wait-settings/);
  const [load, eviction] = on.items.filter((item) => item.check === "wait-settings");
  assert.match(
    load?.message ?? "",
    new RegExp(`^repl-diskless-load is flush-before-load on ${flushing.addr}`),
  );
  assert.match(eviction?.message ?? "", new RegExp(`on ${evicting.addr}: .* evicts confirmed writes`));
  assert.match(only(on.items, "start-fenced").message, /lose confirmed writes/);
});

for (const program of ["redis-server", "valkey-server"] as const) {
  test(`protected mode is named with any credentials (${program})`, async (t) => {
    const host = needNonLoopbackAddress();
    const server = await start(t, { bind: `127.0.0.1 ${host}` }, { program });
    const remote = [{ addr: `${host}:${server.port}` }];

    for (const options of [{}, { password: "a" }, { password: ["a", "b"] }, { password: "a", database: 1 }])
      for (let round = 0; round < 10; round++)
        assert.match(only((await check(remote, options)).items, "connection").message, /^Protected mode/);

    await configure(server, { "protected-mode": "no" });
    assert.equal(only((await check(remote, { password: "a" })).items, "connection").result, "ok");
  });
}
