/** Migrates Redis clusters from running Redis Sentinels to the coordinators and back, with one command each. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { freePort, freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { createTlsTier } from "../support/tls.js";
import { until } from "../support/until.js";
import { longTest } from "../support/effort.js";

test("adopt takes a cluster over from the Sentinels, and after a switchover restore points them at the new primary", async (t) => {
  const folder = await temporaryFolder(t);
  const passwords = { requirepass: "redis-pw", masterauth: "redis-pw" };
  const [old, next] = [await startRedis({ config: passwords }), await startRedis({ config: passwords })];
  atEnd(t, () => Promise.all([old.stop(), next.stop()]));
  const nextClient = new Redis(next.port, "127.0.0.1", { password: passwords.requirepass });
  atEnd(t, () => nextClient.disconnect());
  await nextClient.replicaof("127.0.0.1", old.port);
  const ports = await freePorts(2);
  const sentinel = ports.map((port) => startSentinel(t, { port, folder, primary: old.port }));
  await until(async () => {
    const known = await Promise.all(sentinel.map((each) => each.info("sentinel").catch(() => "")));
    return known.every((text) => /slaves=1,sentinels=2/.test(text));
  }, "the Sentinels know each other");
  const tier = await startTestTier({
    withAgent: true,
    agent: `sentinel: ${await freePort()}`,
    yaml: "# ours\nclusters: {web: {type: http}}\n",
  });
  atEnd(t, () => tier.stop());
  const saved = join(folder, "sentinels.json");
  const args = [
    `127.0.0.1:${ports[0]}`,
    "--sentinel-conf",
    join(folder, `${ports[0]}.conf`),
    "--save",
    saved,
  ];
  const monitoredPrimaries = (): Promise<readonly unknown[]> =>
    Promise.all(sentinel.map((each) => each.call("SENTINEL", "get-master-addr-by-name", "cache")));

  const shown = await succeed(tier, "sentinels", "adopt", ...args, "--dry-run");
  assert.match(shown, new RegExp(`^cluster cache with nodes ${old.addr}, ${next.addr}\n`));
  assert.deepEqual(
    await monitoredPrimaries(),
    [1, 2].map(() => ["127.0.0.1", String(old.port)]),
  );
  assert.match(
    shown,
    /down-after-milliseconds 4321 becomes failover_policy: down_after 4s321ms, busy_timeout 30s\n/,
  );
  assert.match(await succeed(tier, "sentinels", "adopt", ...args), /cache is ready for automatic failover/);

  assert.deepEqual(await monitoredPrimaries(), [null, null]);
  assert.equal(statSync(saved).mode & 0o777, 0o600);
  assert.match(await succeed(tier, "config", "show"), /^# ours\n.*down_after: 4s321ms.*failover: auto/s);
  // Taking over the servers sets the replicas' password again, which makes them reconnect.
  await tier.eventually(["nodes", "promote", "cache", next.addr], ({ code }) => code === 0);

  await succeed(tier, "sentinels", "restore", saved);
  assert.deepEqual(
    await monitoredPrimaries(),
    [1, 2].map(() => ["127.0.0.1", String(next.port)]),
  );
  assert.match(await succeed(tier, "config", "show"), /failover: off/);
  for (const each of sentinel) assert.match(await each.info("sentinel"), /slaves=1,sentinels=2/);
  assert.equal(await nextClient.set("after", "1"), "OK");
  const [record = []] = (await sentinel[1]?.call("SENTINEL", "masters")) as readonly (readonly string[])[];
  assert.equal(record[record.indexOf("down-after-milliseconds") + 1], "4321");
});

longTest(
  "a server that is listed by name and by address becomes one node, and the checklist names such a pair",
  async (t) => {
    const primary = await startRedis();
    const replica = await startRedis({
      config: { replicaof: `127.0.0.1 ${primary.port}`, bind: "127.0.0.1 -::1" },
    });
    atEnd(t, () => Promise.all([primary.stop(), replica.stop()]));
    const byName = `localhost:${replica.port}`;
    const { port } = await startRealSentinel(t, [
      "sentinel resolve-hostnames yes",
      "sentinel announce-hostnames yes",
      `sentinel monitor cache 127.0.0.1 ${primary.port} 1`,
      ...[replica.addr, byName].map((addr) => `sentinel known-replica cache ${addr.replace(":", " ")}`),
    ]);
    const nodes = JSON.stringify([primary.addr, replica.addr, byName]);
    const tier = await startTestTier({
      yaml: `clusters: {twice: {type: redis, failover: off, nodes: ${nodes}, health_checks: [{type: info}]}}\n`,
    });
    atEnd(t, () => tier.stop());
    const adopt = ["sentinels", "adopt", `127.0.0.1:${port}`, `localhost:${port}`, "--dry-run"];

    await tier.eventually(adopt, ({ out }) =>
      out.includes(`${replica.addr} is left out: it is the same Redis server as ${byName}`),
    );

    const shown = await succeed(tier, ...adopt);
    assert.ok(shown.startsWith(`cluster cache with nodes ${primary.addr}, ${byName}\n`), shown);
    assert.ok(shown.endsWith(`Sentinel at 127.0.0.1:${port}\n`), shown);
    const { out } = await tier.duckctl("failovers", "check", "twice");
    assert.match(
      out,
      new RegExp(`warning +duplicates +${replica.addr}, ${byName} are the same Redis server`),
    );
    assert.match(out, /warning +start-fenced .*\n.*--replicaof 127.0.0.1 0/);
  },
);

longTest(
  "a failed readiness item stops the adoption and leaves nothing behind, unless it is forced",
  async (t) => {
    const config = { "rename-command": ['REPLICAOF ""', 'SLAVEOF ""'] };
    const primary = await startRedis({ config });
    atEnd(t, () => primary.stop());
    const { port } = await startRealSentinel(t, [`sentinel monitor cache 127.0.0.1 ${primary.port} 1`]);
    const sentinel = new Redis(port, "127.0.0.1", { enableReadyCheck: false }).on("error", () => undefined);
    atEnd(t, () => sentinel.disconnect());
    await until(
      async () => /,flags,master,link/.test(String(await sentinel.call("SENTINEL", "masters"))),
      "Sentinel connects",
    );
    const tier = await startTestTier({
      withAgent: true,
      agent: `sentinel: ${await freePort()}`,
      yaml: "# ours\nclusters: {}\n",
    });
    atEnd(t, () => tier.stop());
    const before = await succeed(tier, "config", "show");
    const saved = join(await temporaryFolder(t), "sentinels.json");
    const args = ["sentinels", "adopt", `127.0.0.1:${port}`, "--save", saved];

    const { code, out, err } = await tier.duckctl(...args);

    assert.notEqual(code, 0);
    assert.match(out, /failed +commands +REPLICAOF is renamed or disabled/);
    assert.match(
      err,
      /Failover stays with the Sentinels: the failover checklist failed for cache\n.*--force/,
    );
    assert.equal(await succeed(tier, "config", "show"), before);
    assert.equal(existsSync(saved), false);
    assert.notEqual(await sentinel.call("SENTINEL", "get-master-addr-by-name", "cache"), null);

    await succeed(tier, ...args, "--force");
    assert.equal(await sentinel.call("SENTINEL", "get-master-addr-by-name", "cache"), null);
  },
);

longTest("Sentinels and servers that require mutual TLS are adopted and restored", async (t) => {
  const authority = await createTlsTier();
  atEnd(t, () => authority.remove());
  const { ca, cert, key } = await authority.issue("member", "redis", { hosts: ["redis.test"] });
  const tls = {
    "tls-ca-cert-file": ca,
    "tls-cert-file": cert,
    "tls-key-file": key,
    "tls-replication": "yes",
  };
  const [primaryPort = 0, replicaPort = 0] = await freePorts(2);
  const servers = [
    await startRedis({
      config: { ...tls, "tls-port": String(primaryPort) },
    }),
    await startRedis({
      config: { ...tls, "tls-port": String(replicaPort), replicaof: `127.0.0.1 ${primaryPort}` },
    }),
  ];
  atEnd(t, () => Promise.all(servers.map((server) => server.stop())));
  const directives = [
    ...Object.entries(tls).map((each) => each.join(" ")),
    `sentinel monitor cache 127.0.0.1 ${primaryPort} 1`,
  ];
  const { port, file } = await startRealSentinel(t, directives, { isTls: true });
  const material = {
    ca: readFileSync(ca),
    cert: readFileSync(cert),
    key: readFileSync(key),
    servername: "redis.test",
  };
  const sentinel = new Redis(port, "127.0.0.1", { tls: material, enableReadyCheck: false }).on(
    "error",
    () => undefined,
  );
  atEnd(t, () => sentinel.disconnect());
  await sentinel.call("SENTINEL", "debug", "info-period", "200");
  await until(
    async () => /master-link-status,ok/.test(String(await sentinel.call("SENTINEL", "replicas", "cache"))),
    "Sentinel finds the replica",
  );
  const tier = await startTestTier({
    withAgent: true,
    agent: `sentinel: ${await freePort()}`,
    yaml: "clusters: {}",
  });
  atEnd(t, () => tier.stop());
  const saved = join(await temporaryFolder(t), "sentinels.json");
  const adopt = ["sentinels", "adopt", `127.0.0.1:${port}`, "--save", saved];
  const name = ["--tls-server-name", "redis.test"];

  assert.match((await tier.duckctl(...adopt)).err, /If it uses TLS, pass --sentinel-conf/);
  assert.match((await tier.duckctl(...adopt, "--sentinel-conf", file)).err, /Pass --tls-server-name NAME/);
  await succeed(tier, ...adopt, ...name, "--tls-ca", ca, "--tls-cert", cert, "--tls-key", key, "--dry-run");
  await succeed(tier, ...adopt, ...name, "--sentinel-conf", file);

  assert.deepEqual(await sentinel.call("SENTINEL", "masters"), []);
  await succeed(tier, "wait", "nodes", "cache", "--timeout", "1m");
  assert.match(await succeed(tier, "nodes", "list", "cache"), new RegExp(`:${replicaPort} .* replica `));
  await succeed(tier, "sentinels", "restore", saved);
  assert.deepEqual(await sentinel.call("SENTINEL", "get-master-addr-by-name", "cache"), [
    "127.0.0.1",
    String(primaryPort),
  ]);
});

longTest("one unreachable Sentinel aborts the adoption and leaves the Sentinels in charge", async (t) => {
  const folder = await temporaryFolder(t);
  const primary = await startRedis();
  atEnd(t, () => primary.stop());
  const [one = 0, other = 0] = await freePorts(2);
  const sentinel = startSentinel(t, { port: one, folder, primary: primary.port });
  const tier = await startTestTier({ yaml: "clusters: {}" });
  atEnd(t, () => tier.stop());
  await until(async () => /status=ok/.test(await sentinel.info("sentinel").catch(() => "")), "it watches");

  const addresses = [`127.0.0.1:${one}`, `127.0.0.1:${other}`];
  const refused = await tier.duckctl("sentinels", "adopt", ...addresses);
  const conf = join(folder, `${one}.conf`);
  const { code, err } = await tier.duckctl("sentinels", "adopt", ...addresses, "--sentinel-conf", conf);

  assert.match(refused.err, /NOAUTH .*\n.*--sentinel-conf FILE/);

  assert.equal(code, 1);
  assert.match(
    err,
    new RegExp(
      `^error: Sentinel 127.0.0.1:${other} does not respond: .*ECONNREFUSED.*\n.*that the Sentinel is running`,
    ),
  );
  assert.notEqual(await sentinel.call("SENTINEL", "get-master-addr-by-name", "cache"), null);
});

/** Starts a real Sentinel and returns a connection to it. */
function startSentinel(
  t: TestContext,
  { port, folder, primary }: { readonly port: number; readonly folder: string; readonly primary: number },
): Redis {
  const file = join(folder, `${port}.conf`);
  const watches = [
    `monitor cache 127.0.0.1 ${primary} 2`,
    "down-after-milliseconds cache 4321",
    "auth-pass cache redis-pw",
  ];
  const lines = [
    `port ${port}`,
    "bind 127.0.0.1",
    `dir ${folder}`,
    "requirepass sentinel-pw",
    "sentinel sentinel-pass sentinel-pw",
  ];
  writeFileSync(file, [...lines, ...watches.map((line) => `sentinel ${line}`), ""].join("\n"));
  const child = spawn(needProgram("redis-server"), [file, "--sentinel"], { stdio: "ignore" });
  atEnd(t, async () => {
    const gone = once(child, "exit");
    child.kill("SIGKILL");
    await gone;
  });
  const client = new Redis(port, "127.0.0.1", { password: "sentinel-pw", enableReadyCheck: false });
  client.on("error", () => undefined);
  atEnd(t, () => client.disconnect());
  return client;
}
