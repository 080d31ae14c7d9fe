/** `status` and the checklist name why a Redis server does not work, until the cause ends. */
import assert from "node:assert/strict";
import { mkdir, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";

import { SyncLoops } from "../../modules/redis/readiness/sync-loops.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { problemAppears } from "../support/follow-hint.js";
import { needNonLoopbackAddress, skipTest } from "../support/needs.js";
import { check, findingAppears, partsOf, replicaOf, send, start, untilLinked } from "../support/readiness.js";
import type { RedisServer } from "../support/redis-server.js";
import { SmallDisk } from "../support/small-disk.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

const STATUS = ["status", "-o", "json"];
const CHECKLIST = ["failovers", "check", "cache"];

type SyncFailure = {
  readonly logged: RegExp;
  /** Makes full syncs fail, and returns the correction. */
  readonly prepare: (t: TestContext, primary: RedisServer, replica: RedisServer) => Promise<() => unknown>;
};

/** By the words of the hint. */
const SYNC_FAILURES: Readonly<Record<string, SyncFailure>> = {
  "client-output-buffer-limit": {
    logged: /output buffer limits/,
    prepare: async (t, primary) => {
      const limit = (size: string) =>
        send(primary, "CONFIG", "SET", "client-output-buffer-limit", `replica ${size} 0 0`);
      // Redis raises a lower limit to the size of the backlog.
      await send(primary, "CONFIG", "SET", "repl-backlog-size", "16kb", "rdb-key-save-delay", "1000000");
      await limit("16kb");
      const write = () => send(primary, "SET", "key", "x".repeat(50_000)).catch(() => null);
      const writer = setInterval(() => void write(), 100);
      atEnd(t, () => clearInterval(writer));
      return () => limit("256mb");
    },
  },
  "repl-timeout": {
    logged: /repl-timeout/,
    prepare: async (_, primary, replica) => {
      await send(primary, "CONFIG", "SET", "rdb-key-save-delay", "3000000");
      await send(replica, "CONFIG", "SET", "repl-timeout", "1");
      return () => send(replica, "CONFIG", "SET", "repl-timeout", "60");
    },
  },
  "a full disk": {
    logged: /No space left on device/,
    prepare: async (t, _, replica) => {
      if (process.getuid?.() !== 0) skipTest("needs root to mount a small disk");
      const disk = new SmallDisk(await temporaryFolder(t), 1);
      disk.mount();
      atEnd(t, () => disk.unmount());
      disk.fill();
      await send(replica, "CONFIG", "SET", "dir", disk.path);
      return () => disk.free();
    },
  },
};

// The tests mostly wait for the next inspection.
describe("named causes", { concurrency: true }, () => {
  test("a replica that cannot load the primary's RDB format, until it is upgraded", async (t) => {
    const primary = await start(t, {}, { program: "valkey-server" });
    const config = { replicaof: `127.0.0.1 ${primary.port}` };
    const replica = await start(t, config);
    const { shows, lacks } = await startCluster(t, "auto", [primary.addr, replica.addr]);

    await shows(STATUS, /Redis 7\.0\.\d+ on \S+ cannot sync from the primary \S+ \(Valkey 9/);

    await replica.stop();
    await start(t, config, { program: "valkey-server", port: replica.port });
    await lacks(STATUS, /cannot sync|first sync/);
  });

  test("a replica whose full syncs keep failing, until one succeeds", async (t) => {
    const primary = await start(t, { user: "copy on >secret +ping +replconf" });
    const logfile = join(await temporaryFolder(t), "redis.log");
    const replica = await start(t, {
      logfile,
      replicaof: `127.0.0.1 ${primary.port}`,
      masteruser: "copy",
      masterauth: "secret",
    });
    const { tier, lacks } = await startCluster(t, "auto", [primary.addr, replica.addr]);

    const { hint } = await problemAppears(
      tier,
      new RegExp(`keep failing, so ${replica.addr} cannot replicate`),
    );

    assert.match(await readFile(logfile, "utf8"), /NOPERM.*psync/);
    await send(primary, "ACL", "SETUSER", "copy", ...partsOf(hint, /a masteruser without (\S+)/));
    await lacks(STATUS, /keep failing/);
    await untilLinked(replica);
  });

  test("full syncs that fail between versions that might have worked, until the replica is upgraded", async (t) => {
    const logfile = join(await temporaryFolder(t), "redis.log");
    const primary = await start(t, {}, { program: "valkey-server" });
    const replica = await start(t, { ...replicaOf(primary), logfile });
    const loops = new SyncLoops();
    const checklist = async () => {
      const { inspection } = await check([primary, replica]);
      // With this setting of newer releases, the `version` check cannot tell whether a sync works.
      const settings = { "rdb-version-check": "relaxed" };
      return loops.check({
        ...inspection,
        servers: inspection.servers.map((each) => ({ ...each, settings })),
      });
    };

    const { hint } = await findingAppears(checklist, /keep failing/);
    assert.match(hint, /different versions/);
    assert.match(await readFile(logfile, "utf8"), /Can't handle RDB format version|Wrong signature/);
    await replica.stop();
    await untilLinked(await start(t, replicaOf(primary), { program: "valkey-server", port: replica.port }));

    assert.deepEqual(await checklist(), []);
  });

  for (const [cause, { logged, prepare }] of Object.entries(SYNC_FAILURES))
    test(`full syncs that fail because of ${cause}, until that is corrected`, async (t) => {
      const logfile = join(await temporaryFolder(t), "redis.log");
      const config = { logfile, "enable-protected-configs": "yes" };
      const [primary, replica] = [await start(t, config), await start(t, config)];
      await send(primary, "SET", "key", "value");
      const correct = await prepare(t, primary, replica);
      await send(replica, "REPLICAOF", "127.0.0.1", String(primary.port));
      const { tier, lacks } = await startCluster(t, "auto", [primary.addr, replica.addr]);

      const { hint } = await problemAppears(tier, /keep failing/);
      assert.ok(hint.includes(cause), hint);
      assert.match(await readFile(logfile, "utf8"), logged);

      await correct();
      await untilLinked(replica);
      await lacks(STATUS, /keep failing/);
    });

  test("a failed CONFIG REWRITE, until a retry has saved the role", async (t) => {
    const folder = join(await temporaryFolder(t), "etc");
    const configFile = join(folder, "redis.conf");
    await mkdir(folder);
    await writeFile(configFile, "");
    const primary = await start(t);
    const replica = await start(t, { replicaof: `127.0.0.1 ${primary.port}` }, { configFile });
    await send(replica, "CONFIG", "REWRITE");
    const { tier, shows, lacks } = await startCluster(t, "manual", [primary.addr, replica.addr]);
    await shows(CHECKLIST, /Would promote: 127/);
    await shows(["nodes", "list"], /healthy[^]*healthy/);
    await lacks(CHECKLIST, /config-rewrite/);

    // File permissions would not stop root.
    await rename(folder, `${folder}-moved`);
    await succeed(tier, "nodes", "promote", "cache", replica.addr);
    await shows(CHECKLIST, new RegExp(`CONFIG REWRITE failed on ${replica.addr} \\(No such file`));

    await rename(`${folder}-moved`, folder);
    await lacks(CHECKLIST, /config-rewrite/);
    assert.doesNotMatch(await readFile(configFile, "utf8"), /^replicaof/m);
  });

  test("protected mode, until the server has the password", async (t) => {
    const host = needNonLoopbackAddress();
    const server = await start(t, { bind: `127.0.0.1 ${host}` });
    const { shows, lacks } = await startCluster(t, "manual", [`${host}:${server.port}`], "password: secret");

    await shows(STATUS, /protected mode: .* Set requirepass/);

    await send(server, "CONFIG", "SET", "requirepass", "secret");
    await lacks(STATUS, /protected mode/);
  });
});

async function startCluster(t: TestContext, failover: string, addrs: readonly string[], keys = "") {
  const tier = await startTestTier({
    yaml: `clusters: {cache: {type: redis, failover: ${failover}, nodes: ${JSON.stringify(addrs)}, health_checks: [{type: info, every: 300ms, timeout: 5s, ${keys}}]}}`,
  });
  atEnd(t, () => tier.stop());
  const untilMatch = (isWanted: boolean) => async (args: readonly string[], pattern: RegExp) => {
    let out = "";
    await until(
      async () => (out = (await tier.duckctl(...args)).out) !== "" && pattern.test(out) === isWanted,
      () => `duckctl ${args.join(" ")} ${isWanted ? "shows" : "lacks"} ${pattern}:\n${out}`,
    );
  };
  return { tier, shows: untilMatch(true), lacks: untilMatch(false) };
}
