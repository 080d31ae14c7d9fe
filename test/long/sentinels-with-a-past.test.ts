/** Adopts and restores a deployment of Redis and Valkey Sentinels with dead entries, scripts and odd passwords. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { sendOnce } from "../../cli/sentinels/resp-client.js";
import type { SavedSettings } from "../../cli/sentinels/saved-settings.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { freePorts } from "../support/free-port.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const PASSWORD = 'a$$b ${HOME} "ä\\ #';
const QUOTED = JSON.stringify(PASSWORD);

type Listening = { readonly port: number };
const at = ({ port }: Listening): string => `127.0.0.1:${port}`;
const send = (server: Listening, command: string, ...args: readonly string[]): Promise<string> =>
  sendOnce(
    "Redis",
    { address: at(server), tls: false, login: { password: PASSWORD } },
    command,
    ...args,
  ).then(String);
const lists = (sentinel: Listening, expected: RegExp, ...query: readonly string[]) =>
  until(
    async () => expected.test(await send(sentinel, "SENTINEL", ...query).catch(String)),
    `${at(sentinel)} lists ${expected}`,
  );

test("Sentinels with a past", async (t) => {
  const folder = await temporaryFolder(t);
  const [deadSentinel = 0, deadReplica = 0, endpoint = 0] = await freePorts(3);
  const config = { requirepass: QUOTED, masterauth: QUOTED, bind: "127.0.0.1 -::1" };
  const primary = await startRedis({ config });
  const replicaof = `127.0.0.1 ${primary.port}`;
  const replica = await startRedis({ config: { ...config, replicaof } });
  const hidden = await startRedis({
    config: { ...config, replicaof, "replica-announced": "no", "replica-priority": "0" },
  });
  const unrelated = await startRedis();
  atEnd(t, () => Promise.all([primary, replica, hidden, unrelated].map((server) => server.stop())));
  const stranger = await startRealSentinel(t, [`sentinel monitor theirs 127.0.0.1 ${unrelated.port} 1`]);
  const shared = [
    `requirepass ${QUOTED}`,
    "user reader on >read +ping +sentinel|masters +sentinel|replicas +sentinel|sentinels",
    `sentinel monitor cache ${replicaof} 2`,
    `sentinel auth-pass cache ${QUOTED}`,
    "sentinel parallel-syncs cache 3",
    "sentinel notification-script cache /bin/true",
    "sentinel rename-command cache SLAVEOF REPLICAOF",
    "sentinel master-reboot-down-after-period cache 7000",
    ...[replica.port, deadReplica].map((port) => `sentinel known-replica cache 127.0.0.1 ${port}`),
    `sentinel known-sentinel cache 127.0.0.1 ${deadSentinel} ${"a".repeat(40)}`,
    `sentinel known-sentinel cache 127.0.0.1 ${stranger.port} ${"b".repeat(40)}`,
  ];
  const one = await startRealSentinel(t, [
    ...shared,
    "bind 127.0.0.1 127.0.0.2",
    "sentinel announce-ip 127.0.0.2",
  ]);
  const two = await startRealSentinel(t, [...shared, "sentinel deny-scripts-reconfig no"], {
    program: "valkey-server",
  });
  for (const each of [one, two]) await lists(each, /num-other-sentinels,3/, "masters");
  const tier = await startTestTier({ withAgent: true, agent: `sentinel: ${endpoint}`, yaml: "clusters: {}" });
  atEnd(t, () => tier.stop());
  await tier.eventually(["agents", "list"], ({ out }) => out.includes(" connected"));
  const saved = join(folder, "saved.json");
  const adopt = ["sentinels", "adopt", at(one), "--sentinel-conf", one.file, "--save", saved];
  const restore = ["sentinels", "restore", saved];
  const write = (text: string, name = "other.conf"): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const snapshot = async () => [
    await succeed(tier, "config", "show"),
    existsSync(saved),
    ...(await Promise.all(
      [one, two].map((each) => send(each, "SENTINEL", "get-master-addr-by-name", "cache").catch(String)),
    )),
  ];
  const refuses = async (args: readonly string[], expected: RegExp): Promise<void> => {
    const before = await snapshot();
    const { code, err } = await tier.duckctl(...args);
    assert.match(err, expected);
    assert.notEqual(code, 0);
    assert.deepEqual(await snapshot(), before);
  };
  const monitor = async (sentinel: Listening, name: string, server: Listening): Promise<void> => {
    await send(sentinel, "SENTINEL", "monitor", name, "127.0.0.1", String(server.port), "9");
    await send(sentinel, "SENTINEL", "set", name, "auth-pass", PASSWORD);
    await lists(sentinel, /runid,\w{40},flags,master,link/, "master", name);
  };

  await t.test(
    "the dry run names each process once, the dead entries, and what is not carried over",
    async () => {
      const { code, out, err } = await tier.duckctl(...adopt, "--dry-run");

      assert.equal(code, 0, err);
      assert.ok(out.includes(`Sentinel at 127.0.0.2:${one.port}, ${at(two)}\n`), out);
      assert.ok(out.includes(hidden.addr) && out.includes(`${deadReplica} is down`), out);
      for (const setting of [
        "parallel-syncs 3",
        "notification-script /bin/true",
        "rename-command SLAVEOF",
        "master-reboot-down-after-period 7000",
      ])
        assert.ok(out.includes(`not carried over: ${setting} (`), out);
      assert.doesNotMatch(out + err, /theirs|HOME|REPLICAOF/);
      assert.match(err, /dead entry .*ECONNREFUSED/);
      assert.match(err, /dead entry .*a Sentinel of other servers/);
    },
  );

  await t.test("a master name that only another Sentinel monitors is included", async () => {
    await monitor(two, "007", unrelated);

    assert.match(await succeed(tier, ...adopt, "--dry-run"), /^cluster 007 .*^cluster cache /ms);
    await send(two, "SENTINEL", "remove", "007");
  });

  await t.test("errors name their cause", async () => {
    await refuses(adopt.with(2, primary.addr), /is a Redis server, not a Sentinel/);
    await refuses(adopt.with(2, at({ port: endpoint })), /endpoint of clusterduck/);
    await refuses(adopt.with(4, write("requirepass wrong")), /WRONGPASS.*\n.*password is wrong/);
    await refuses(adopt.with(4, write("user reader on >read")), /NOPERM.*\n.*ACL forbids/);
    await refuses(adopt.with(4, write(`requirepass ${QUOTED}`)), /Redis .*NOAUTH.*\n.*auth-pass cache/);
    await monitor(two, "__proto__", unrelated);
    await refuses(adopt, /"__proto__".*reserved name/);
    await send(two, "SENTINEL", "remove", "__proto__");
    await monitor(stranger, "cache", unrelated);
    await refuses([...adopt, at(stranger)], /as the primary, but Sentinel .* reports/);
    await send(stranger, "SENTINEL", "remove", "cache");
  });

  await t.test(
    "without an endpoint for clients, or with a name that is taken, nothing is adopted",
    async () => {
      const bare = await startTestTier({ yaml: "clusters: {theirs: {type: http}}" });
      atEnd(t, () => bare.stop());

      assert.match(
        (await bare.duckctl(...adopt)).err,
        /error: .*no coordinator or agent serves Sentinel clients/,
      );
      assert.match((await bare.duckctl(...adopt, at(stranger))).err, /error: .*exists, and has type http/);
    },
  );

  await t.test("observing needs only read rights, and a failed takeover returns to it", async () => {
    await succeed(
      tier,
      ...adopt.with(4, write(`user reader on >read\nsentinel auth-pass cache ${QUOTED}`)),
      "--observe",
    );
    assert.match(await succeed(tier, "config", "show"), /failover: observe/);

    await monitor(stranger, "alias", primary);
    await refuses([...adopt, "--force"], /another Sentinel, .* as alias/);
    await send(stranger, "SENTINEL", "remove", "alias");

    // Only the second Sentinel accepts the removal.
    const interrupted = refuses(adopt, /rejected SENTINEL remove: NOPERM/);
    await until(() => existsSync(saved), "the takeover has begun");
    await send(one, "ACL", "SETUSER", "default", "-sentinel|remove");
    await interrupted;
    await send(one, "ACL", "SETUSER", "default", "+@all");
    await lists(two, /runid,\w{40},flags,master,link.*parallel-syncs,3,notification-script/, "masters");
  });

  await t.test("after adopt, the agent fences and names the primary", async () => {
    await succeed(tier, ...adopt);

    for (const each of [one, two]) assert.equal(await send(each, "SENTINEL", "masters"), "");
    assert.match(await send(stranger, "SENTINEL", "masters"), /theirs/);
    assert.equal(
      await send({ port: endpoint }, "SENTINEL", "get-master-addr-by-name", "cache"),
      `127.0.0.1,${primary.port}`,
    );
    assert.match(
      await succeed(tier, "failovers", "check", "cache", "-o", "json"),
      /"guarded_?nodes": \[\s*"/i,
    );
  });

  const settings = JSON.parse(readFileSync(saved, "utf8")) as SavedSettings;
  const edited = (changes: object): string =>
    write(JSON.stringify({ ...settings, ...changes }), "edited.json");
  const outdated = {
    logins: { ...settings.logins, redis: { cache: { "auth-pass": "before the rotation" } } },
  };

  await t.test("restore leaves the coordinators in charge unless the Sentinels could fail over", async () => {
    const [first] = settings.sentinels;
    await refuses(
      restore.with(2, edited({ sentinels: [{ ...first, address: at({ port: endpoint }) }] })),
      /endpoint of clusterduck/,
    );
    await refuses(
      restore.with(2, edited({ ...outdated, sentinels: [first, { ...first, address: at(one) }] })),
      /WRONGPASS.*quorum of 2, but only 1.*\n.*auth-pass cache/,
    );
    await send(one, "SENTINEL", "config", "set", "sentinel-pass", "wrong");
    await refuses(restore, /counts 1 of the 2 Sentinels/);
    await send(one, "SENTINEL", "config", "set", "sentinel-pass", PASSWORD);
  });

  await t.test(
    "restore replaces an outdated entry, takes a new password, and puts the settings back",
    async () => {
      await monitor(one, "cache", replica);

      const { code, err } = await tier.duckctl(
        ...restore.with(2, edited(outdated)),
        "--sentinel-conf",
        write(`sentinel auth-pass cache ${QUOTED}`),
      );

      assert.equal(code, 0, err);
      for (const each of [one, two]) {
        assert.match(await send(each, "SENTINEL", "ckquorum", "cache"), /^OK 2/);
        const text = readFileSync(each.file, "utf8");
        for (const line of [
          `monitor cache ${replicaof} 2`,
          "parallel-syncs cache 3",
          "rename-command cache SLAVEOF REPLICAOF",
          "reboot-down-after-period cache 7000",
        ])
          assert.ok(text.includes(`${line}\n`), `${line} in ${text}`);
      }
      assert.match(await send(two, "SENTINEL", "masters"), /notification-script,\/bin\/true/);
      assert.equal(err.match(/: sentinel notification-script cache "\/bin\/true"/g)?.length, 1, err);
      assert.match(await succeed(tier, "config", "show"), /failover: observe/);
      assert.match(
        await succeed(tier, "failovers", "check", "cache", "-o", "json"),
        /"guarded_?nodes": \[\]/i,
      );
    },
  );

  await t.test("adopt refuses during a failover, and takes over again after it", async () => {
    const again = adopt.with(-1, join(folder, "again.json"));
    // The pause keeps the failover in progress.
    await replica.kill("SIGSTOP");
    await send(two, "SENTINEL", "failover", "cache");
    const { err } = await tier.duckctl(...again).finally(() => replica.kill("SIGCONT"));
    assert.match(err, /has a failover in progress/);
    for (const each of [one, two]) {
      await send(each, "SENTINEL", "debug", "info-period", "500", "publish-period", "500");
      await lists(each, new RegExp(`port,${replica.port},runid,\\w{40},flags,master,link`), "masters");
    }
    await lists(one, /master-link-status,ok/, "replicas", "cache");
    // Without resolve-hostnames, the next restore has to give the Sentinels an IP address.
    const yaml = (await succeed(tier, "config", "show")).replace(replica.addr, `localhost:${replica.port}`);
    await succeed(tier, "config", "apply", "-f", write(yaml, "named.yaml"), "--yes");
    await succeed(tier, "wait", "nodes", "cache", `localhost:${replica.port}`, "--for", "healthy");
    await send(replica, "CONFIG", "RESETSTAT");

    assert.match(await succeed(tier, ...again), /is the same Redis server as localhost/);

    assert.equal(await send(replica, "SET", "k", "v"), "OK");
    assert.doesNotMatch(await send(replica, "INFO", "commandstats"), /client\|kill/);
  });

  await t.test(
    "a file without the newer fields restores, with --force also without a dead Sentinel",
    async () => {
      const watch = {
        name: "cache",
        host: "127.0.0.1",
        port: primary.port,
        quorum: 1,
        flags: "master",
        settings: { "parallel-syncs": "3" },
      };
      const sentinels = [one, two].map((each) => ({ address: at(each), watches: [watch] }));
      const args = restore.with(
        2,
        write(JSON.stringify({ version: 1, logins: settings.logins, sentinels }), "old.json"),
      );
      await two.kill();

      await refuses(args, /ECONNREFUSED.*\n.*--force/);
      await succeed(tier, ...args, "--force");

      assert.equal(
        await send(one, "SENTINEL", "get-master-addr-by-name", "cache"),
        `127.0.0.1,${replica.port}`,
      );
      assert.match(await succeed(tier, "config", "show"), /failover: off/);
    },
  );
});
