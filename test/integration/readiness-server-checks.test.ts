/** The readiness checks against real Redis servers with restricted users and unusual settings. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { serverChecks } from "../../modules/redis/readiness/server-checks.js";
import { clusterOf } from "../support/cluster-config.js";
import { check, only, send, start } from "../support/readiness.js";

const DUCK = { username: "duck", password: "secret" };
const user = (rules: string) => ({ user: `duck on >secret ${rules}` });

test("default settings yield advice only, and the probes leave no trace on the server", async (t) => {
  const servers = [await start(t), await start(t)];

  const { items } = await check(servers);

  assert.deepEqual(
    items.filter(({ isInStatus, result }) => isInStatus || result === "failed"),
    [],
  );
  assert.match(only(items, "persistence").message, /^Persistence is off on \S+, \S+: all data is lost/);
  for (const name of [
    "connection",
    "mode",
    "version",
    "settings",
    "read-only",
    "replication-auth",
    "backups",
  ] as const)
    assert.equal(only(items, name).result, "ok", name);
  const stats = await send(servers[0], "INFO", "commandstats", "errorstats");
  assert.doesNotMatch(stats, /errorstat_|replicaof|slaveof|pause|kill|rewrite|config\|set/);
});

for (const multi of ["+multi", "-multi"]) {
  test(`SLAVEOF stands in for REPLICAOF, and optional commands are advice (${multi})`, async (t) => {
    const server = await start(t, user(`+info +slaveof +client|kill +scan +dump +pttl ~app:* ${multi}`));

    const { items } = await check([server], DUCK);

    assert.deepEqual(
      items.filter(({ isInStatus }) => isInStatus),
      [],
    );
    const hints = items.map(({ hint }) => hint).join("\n");
    assert.match(hints, /^Run `ACL SETUSER duck \+client\|pause/m);
    assert.match(hints, /^Run `ACL SETUSER duck \+client\|list \+client\|setname`/m);
    assert.match(hints, /^Run `ACL SETUSER duck \+dump \+pttl \+select.* ~\*`/m);
    assert.doesNotMatch(hints, /replicaof|client\|kill|scan/);
    // A command without arguments can be probed only inside a transaction.
    assert.equal(hints.includes("+config|rewrite"), multi === "+multi");
    assert.match(await send(server, "INFO", "replication"), /role:master/);
  });
}

test("probes change nothing on the server when the user may run everything except MULTI", async (t) => {
  const server = await start(t, user("+@all ~* -multi"));

  const { inspection } = await check([server], DUCK);

  const notAllowed = Object.entries(inspection.servers[0]?.rights ?? {}).filter(([, is]) => is !== "allowed");
  assert.deepEqual(Object.fromEntries(notAllowed), {
    MULTI: "forbidden",
    "CLIENT UNPAUSE": "unverified",
    "CONFIG REWRITE": "unverified",
    "FUNCTION DUMP": "unverified",
  });
  assert.equal(await send(server, "SET", "key", "value"), "OK");
});

test("a node on which roles cannot be changed fails, with the remedy for its cause", async (t) => {
  const forbidden = await start(t, user("+@all ~* -replicaof -slaveof"));
  const renamed = await start(t, { ...user("+@all ~*"), "rename-command": ['REPLICAOF ""', "SLAVEOF x"] });
  const withoutInfo = await start(t, user("+@all -info"));

  const { items } = await check([forbidden, renamed, withoutInfo], DUCK);

  const failed = items.filter(({ result }) => result === "failed");
  assert.deepEqual(
    failed.map(({ nodes }) => nodes),
    [[withoutInfo.addr], [forbidden.addr], [renamed.addr]],
  );
  assert.match(failed[0]?.hint ?? "", /\+info/);
  assert.match(failed[1]?.hint ?? "", /^Run `ACL SETUSER duck \+replicaof`/);
  assert.match(failed[2]?.message ?? "", /^REPLICAOF is renamed or disabled/);
});

test("denied commands are not probed again, so ACL LOG stays quiet", async (t) => {
  const server = await start(t, user("+info +ping +client|setname +replicaof"));
  const first = await check([server], DUCK);
  await send(server, "ACL", "LOG", "RESET");

  const second = await check([server], DUCK, { earlier: first.inspection });

  assert.equal(await send(server, "ACL", "LOG"), "");
  assert.deepEqual(second.items, first.items);
});

test("replica-read-only no fails only where it cannot be changed", async (t) => {
  const writable = { "replica-read-only": "no" };
  const changeable = await start(t, { ...writable, ...user("+@all ~*") });
  const fixed = await start(t, { ...writable, ...user("+@all ~* -config|set") });
  const replica = await start(t, { ...writable, ...user("+@all ~* -config"), replicaof: "127.0.0.1 0" });

  const { items } = await check([changeable, fixed, replica], DUCK);

  assert.deepEqual(
    items
      .filter(({ check: name, isInStatus }) => name === "read-only" && isInStatus)
      .map(({ result, nodes }) => [result, nodes]),
    [
      ["warning", [changeable.addr]],
      ["failed", [fixed.addr, replica.addr]],
    ],
  );
});

test("a node that could not log in as a replica fails, and no password is shown", async (t) => {
  const login = { requirepass: "secret" };
  const unset = await start(t, login);
  const right = await start(t, { ...login, masterauth: "secret" });
  const wrong = await start(t, { ...login, masterauth: "outdated" });
  const locked = await start(t, { user: "default on >secret ~* +@all -config|set" });

  const { items, inspection } = await check([unset, right, wrong, locked], { password: "secret" });

  const failed = items.filter(({ check: name }) => name === "replication-auth");
  assert.deepEqual(
    failed.map(({ result, nodes }) => [result, nodes]),
    [
      ["failed", [wrong.addr]],
      ["failed", [locked.addr]],
    ],
  );
  assert.doesNotMatch(JSON.stringify([items, inspection]), /secret|outdated/);
});

test("a wrong masterauth on all nodes is one finding", async (t) => {
  const servers = await Promise.all(
    [1, 2, 3].map(() => start(t, { requirepass: "secret", masterauth: "outdated" })),
  );

  const { result, nodes } = only((await check(servers, { password: "secret" })).items, "replication-auth");

  assert.deepEqual([result, nodes], ["failed", servers.map(({ addr }) => addr)]);
});

test("no hint lets clients without a password replicate", async (t) => {
  const config = { user: ["duck on >secret ~* +@all -config|set", "default on nopass -@all +ping"] };

  const { items } = await check([await start(t, config), await start(t, config)], DUCK);

  const { hint } = only(items, "replication-auth");
  assert.doesNotMatch(hint, /SETUSER default/);
  assert.match(hint, /Set masterauth and masteruser/);
});

test("a replica that serves no stale data does not put the logins of the others in doubt", async (t) => {
  const servers = [await start(t), await start(t), await start(t, { replicaof: "127.0.0.1 0" })];
  await send(servers[2], "CONFIG", "SET", "replica-serve-stale-data", "no");

  const { items } = await check(servers, {}, { isReadOnly: true });

  assert.equal(only(items, "replication-auth").result, "ok");
});

test("an announced address is reported unless it resolves to the configured one", async (t) => {
  const same = await start(t, { "replica-announce-ip": "localhost" });
  const host = await start(t, { "replica-announce-ip": "127.0.0.9" });
  const port = await start(t, { "replica-announce-port": "1" });

  const { items } = await check([same, host, port]);

  const messages = items.filter(({ isInStatus }) => isInStatus).map(({ message }) => message.split(". ")[0]);
  assert.deepEqual(messages, [
    `${host.addr} announces itself as 127.0.0.9:${host.port}`,
    `${port.addr} announces itself as 127.0.0.1:1`,
  ]);
});

test("mixed persistence and obstacles to a backup are advice", async (t) => {
  const durable = await start(t, { appendonly: "yes" });
  const volatile = await start(t, { "replica-serve-stale-data": "no" });
  await send(durable, "SETRANGE", "large", "20000000", "x");

  const { items } = await check([durable, volatile], {}, { policy: { maxBackupBytes: 10_000_000 } });

  assert.match(
    only(items, "persistence").message,
    new RegExp(`off on ${volatile.addr} but enabled on other nodes`),
  );
  const [size, stale] = items.filter(({ check: name }) => name === "backups");
  assert.match(size?.message ?? "", new RegExp(`on ${durable.addr} is larger than max_backup_size`));
  assert.match(stale?.message ?? "", new RegExp(`^replica-serve-stale-data is "no" on ${volatile.addr}`));
  assert.ok(items.every(({ isInStatus }) => !isInStatus));
});

test("Redis Cluster mode fails; an old version and failed saves are warnings", async (t) => {
  const { inspection } = await check([await start(t)]);
  const fields = { cluster_enabled: "1", redis_version: "6.0.20", rdb_last_bgsave_status: "err" };
  const servers = inspection.servers.map((server) => ({
    ...server,
    info: new Map([...server.info, ...Object.entries(fields)]),
  }));

  const items = serverChecks(clusterOf({ name: "cache" }), CONFIG_DEFAULTS.failover, {
    ...inspection,
    servers,
  });

  assert.equal(only(items, "mode").result, "failed");
  assert.match(only(items, "version").message, /^Redis 6\.0\.20 on \S+ cannot pause writes/);
  assert.match(only(items, "persistence").message, /rdb_last_bgsave_status:err/);
});
