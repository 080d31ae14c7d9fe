/** A hint that changes the users of a running server also saves them: its problem stays away after a restart. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe } from "node:test";
import { Redis } from "ioredis";

import { connectToLocalRedis } from "../../modules/redis/host/local-server.js";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { rejectedCommands } from "../../cli/sentinels/redis-servers.js";
import { sendOnce } from "../../cli/sentinels/resp-client.js";
import { systemClock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import { RedisDriver } from "../../modules/redis/client/driver.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { checkContext, runOnce } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { needNonLoopbackAddress } from "../support/needs.js";
import {
  check,
  findingAppears,
  followFinding,
  infoCheck,
  only,
  send,
  sendAll,
  start,
} from "../support/readiness.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import {
  USER_STORES,
  redisCommandsIn,
  settingsIn,
  startFromFiles,
  untilAofWritten,
  userLines,
} from "../support/redis-hints.js";
import { until } from "../support/until.js";

type Server = { readonly addr: string; readonly port: number };
/** Undefined if there is no problem. */
type ReadHint = (server: Server) => Promise<string | undefined>;

const DUCK = { username: "duck", password: "secret" };
const ALL_RIGHTS = "duck on >secret ~* &* +@all";
const PLACEHOLDERS = /\bNAME\b/;

/** The ACL rules that cause each problem, and where its hint is shown. */
const CASES: Readonly<Record<string, readonly [string, ReadHint]>> = {
  "the checklist, without INFO": ["-info", finding(/^Failover needs INFO/)],
  "the checklist, without REPLICAOF": ["-replicaof -slaveof", finding(/forbids REPLICAOF/)],
  "the checklist, without CONFIG": ["-config", finding(/forbids CONFIG GET/)],
  "the checklist, without keys": ["resetkeys", finding(/forbids DUMP/)],
  "the checklist, about replica-read-only": ["-config", finding(/^Cannot read or set/)],
  "the checklist, while observing": ["-acl", finding(/are not verified/, true)],
  "a rejected command of a failover": [
    "-info",
    ({ addr }) => {
      const checks = [infoCheck(DUCK)];
      const driver = new RedisDriver({ addr, checks, clock: systemClock, timeoutMs: 5_000 });
      return hintOf(driver.info().finally(() => driver.close()));
    },
  ],
  "a health check without INFO": [
    "-info",
    async ({ addr }) => {
      const config = infoCheck(DUCK);
      const health = createHealthCheck({
        ...checkContext({ ...config, address: parseAddress(addr) }),
        config,
      });
      const seen = await runOnce(health).finally(() => health.close());
      assert.equal(seen.outcome, "passed");
      return seen.warnings?.[0]?.replace(/Grant (\S+) to the check's ACL user/, "`ACL SETUSER duck $1`");
    },
  ],
  "sentinels restore": [
    "-slaveof",
    async ({ addr }) =>
      (await rejectedCommands({ address: addr, tls: false, login: DUCK }, { name: "cache", options: [] }))[0]
        ?.hint,
  ],
};

void describe("a change that a hint asks for survives a restart", { concurrency: 4 }, () => {
  for (const store of USER_STORES) {
    for (const [name, [rules, readHint]] of Object.entries(CASES))
      longTest(`${name}, with users in ${store}`, async (t) => {
        const server = await startFromFiles(t, store, { user: `${ALL_RIGHTS} ${rules}` });
        const hint = (await readHint(server)) ?? assert.fail("no problem is shown");

        for (const command of redisCommandsIn(hint, store))
          await sendAll([server], command.replace(PLACEHOLDERS, "duck"));
        await server.restart();

        assert.equal(await readHint(server), undefined, hint);
      });

    longTest(`duck-agent setup finds another password, with users in ${store}`, async (t) => {
      const { addr, port, restart } = await startFromFiles(t, store, { user: "default on >old ~* &* +@all" });
      const node = { node: { cluster: "cache", addr }, checks: [infoCheck({ password: "new" })] };
      const connect = () => hintOf(connectToLocalRedis(node as never, port).then((driver) => driver.close()));
      const admin = new Redis({ port, host: "127.0.0.1", password: "old", retryStrategy: () => null });
      atEnd(t, () => admin.disconnect());
      const hint = (await connect()) ?? assert.fail("no problem is shown");

      for (const command of redisCommandsIn(hint, store)) {
        const [name = "", ...args] = command.replace("PASSWORD", "new").split(" ");
        await admin.call(name, ...args);
      }
      await restart();

      assert.equal(await connect(), undefined, hint);
    });

    longTest(`a Sentinel that rejects a command, with users in ${store}`, async (t) => {
      const ask = async ({ port }: { readonly port: number }) => {
        const address = `127.0.0.1:${port}`;
        await until(() => send({ addr: address }, "PING").catch(() => null), "Sentinel starts");
        return hintOf(sendOnce("Sentinel", { address, tls: false, login: DUCK }, "SENTINEL", "masters"));
      };
      const first = await startRealSentinel(
        t,
        await userLines(await temporaryFolder(t), store, "duck on >secret +ping"),
      );
      const hint = (await ask(first)) ?? assert.fail("no problem is shown");

      for (const command of redisCommandsIn(hint, store))
        await sendAll([{ addr: `127.0.0.1:${first.port}` }], command.replace(PLACEHOLDERS, "duck"));
      await first.kill();
      const saved = (await readFile(first.file, "utf8"))
        .split("\n")
        .filter((line) => !line.startsWith("port "));

      assert.equal(await ask(await startRealSentinel(t, saved)), undefined, hint);
    });
  }

  for (const rules of ["-replicaof -slaveof", "-replicaof -slaveof -config"])
    longTest(`a server without files is not told to run a command that fails there (${rules})`, async (t) => {
      const server = await start(t, { user: `${ALL_RIGHTS} ${rules}` });
      const hint = (await finding(/forbids REPLICAOF/)(server)) ?? "";

      for (const command of redisCommandsIn(hint)) await sendAll([server], command);

      assert.match(hint, /after a restart, also make it in the file or the option that defines the user$/);
    });

  for (const settings of [
    { user: "default on nopass ~* &* +@all -replicaof -slaveof -config|rewrite" },
    { user: "default on nopass ~* &* +@all -replicaof -slaveof", "rename-command": 'CONFIG ""' },
  ])
    longTest(
      `the only user may run every command of its hint (${Object.values(settings).at(-1)})`,
      async (t) => {
        const server = await startFromFiles(t, "redis.conf", settings);

        await followFinding(
          async () => (await check([server])).items,
          /forbids REPLICAOF/,
          async (hint) => {
            for (const command of redisCommandsIn(hint)) await sendAll([server], command);
          },
        );
      },
    );

  for (const at of [0, 1, 2])
    longTest(`server ${at + 1} of 3 is named if it alone rejects replicas`, async (t) => {
      const servers = await Promise.all(
        [0, 1, 2].map((each) =>
          startFromFiles(t, "redis.conf", { user: ALL_RIGHTS + (each === at ? " -psync -replconf" : "") }),
        ),
      );
      const login = async () => only((await check(servers, DUCK)).items, "replication-auth");
      const { result, hint } = await login();
      assert.equal(result, "failed");

      const named = servers.filter(({ addr }) => hint.includes(addr));
      assert.deepEqual(named, [servers[at]]);
      for (const command of redisCommandsIn(hint)) await sendAll(named, command);
      await named[0].restart();

      assert.equal((await login()).result, "ok");
    });

  longTest("protected mode ends on a server whose aclfile overrides requirepass", async (t) => {
    const host = needNonLoopbackAddress();
    const server = await startFromFiles(
      t,
      "an aclfile",
      { user: "app on", requirepass: "secret" },
      { bind: `127.0.0.1 ${host}` },
    );
    const connection = async () =>
      only((await check([{ addr: `${host}:${server.port}` }], { password: "secret" })).items, "connection");
    const admin = new Redis({ port: server.port, host: "127.0.0.1", retryStrategy: () => null });
    atEnd(t, () => admin.disconnect());
    const { hint } = await findingAppears(async () => [await connection()], /^Protected mode/);

    for (const command of redisCommandsIn(hint.split("On a trusted")[0], "an aclfile")) {
      const [name = "", ...args] = command.replace("'>PASSWORD'", ">secret").split(" ");
      await admin.call(name, ...args);
    }
    await server.restart();

    assert.equal((await connection()).result, "ok");
  });

  for (const pattern of [/forbids REPLICAOF/, /^Persistence is off/])
    longTest(`a user from an include file is moved before a rewrite (${pattern.source})`, async (t) => {
      const dir = await temporaryFolder(t);
      const [configFile, included] = [join(dir, "redis.conf"), join(dir, "users.conf")];
      const user = `user ${ALL_RIGHTS} -replicaof -slaveof\n`;
      await Promise.all([writeFile(configFile, `include ${included}\n`), writeFile(included, user)]);
      const server = await start(t, {}, { dir, configFile });
      const hint = (await finding(pattern)(server)) ?? assert.fail("no problem is shown");

      for (const sentence of hint.split(". ")) {
        if (/move any users .*from include files/.test(sentence))
          await Promise.all([writeFile(configFile, user, { flag: "a" }), writeFile(included, "")]);
        for (const command of redisCommandsIn(sentence)) await sendAll([server], command);
      }
      await untilAofWritten(server);
      await server.stop();

      assert.equal(await finding(pattern)(await start(t, {}, { dir, configFile })), undefined);
    });

  longTest("a server without a file keeps its data with the start option for the AOF", async (t) => {
    const dir = await temporaryFolder(t);
    const server = await start(t, { user: ALL_RIGHTS }, { dir });
    await send(server, "SET", "kept", "1");
    const hint = (await finding(/^Persistence is off/)(server)) ?? "";

    await sendAll([server], redisCommandsIn(hint)[0]);
    await untilAofWritten(server);
    await server.stop();
    const [, name = "", value = ""] = /without a file needs --(\w+) (\w+)/.exec(hint) ?? assert.fail(hint);
    const restarted = await start(t, { [name]: value }, { dir, waitFor: "ready" });

    assert.equal(await send(restarted, "GET", "kept"), "1");
  });

  for (const hasFile of [true, false])
    longTest(
      `settings are saved on a server with --user, ${hasFile ? "and a" : "but no"} file`,
      async (t) => {
        const dir = await temporaryFolder(t);
        const configFile = join(dir, "redis.conf");
        await writeFile(configFile, "");
        const config = { user: ALL_RIGHTS, "replica-read-only": "no", "replica-serve-stale-data": "no" };
        const startServer = () => start(t, config, hasFile ? { dir, configFile } : { dir });
        const server = await startServer();
        const patterns = [/^replica-read-only/, /^replica-serve-stale-data/];

        for (const pattern of patterns) {
          const hint = (await finding(pattern)(server)) ?? assert.fail(String(pattern));
          for (const command of redisCommandsIn(hint)) await sendAll([server], command);
          Object.assign(config, Object.fromEntries(settingsIn(hint).map((line) => line.split(" "))));
        }
        await server.stop();

        const restarted = await startServer();
        for (const pattern of patterns) assert.equal(await finding(pattern)(restarted), undefined);
      },
    );

  longTest("a server without CONFIG gets replica-read-only from its file", async (t) => {
    const config = { user: ALL_RIGHTS, "rename-command": 'CONFIG ""', replicaof: "127.0.0.1 0" };
    const server = await start(t, { ...config, "replica-read-only": "no" });
    const readHint = finding(/^replica-read-only is "no"/);
    const hint = (await readHint(server)) ?? "";

    const [, name = "", value = ""] =
      /^Set `(\S+) (\S+)` in the configuration file/.exec(hint) ?? assert.fail(hint);

    assert.equal(await readHint(await start(t, { ...config, [name]: value })), undefined);
  });
});

function finding(pattern: RegExp, isReadOnly = false): ReadHint {
  return async (server) => {
    const { items } = await check([server], DUCK, { isReadOnly });
    const found = items.find(({ message }) => pattern.test(message));
    if (found === undefined) assert.equal(only(items, "connection").result, "ok");
    return found?.hint;
  };
}

async function hintOf(work: Promise<unknown>): Promise<string | undefined> {
  try {
    await work;
    return undefined;
  } catch (thrown) {
    if (!(thrown instanceof ClusterduckError) || thrown.hint === undefined) throw thrown;
    return thrown.hint;
  }
}
