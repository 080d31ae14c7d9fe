/** Follows the checklist's hints about the rights, addresses, versions and disks of running servers. */
import assert from "node:assert/strict";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import { systemClock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { checkSentinels } from "../../modules/redis/readiness/checklist.js";
import type { InspectedServer } from "../../modules/redis/readiness/inspect.js";
import { serverChecks } from "../../modules/redis/readiness/server-checks.js";
import { RedisDriver } from "../../modules/redis/client/driver.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { clusterOf } from "../support/cluster-config.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { needNonLoopbackAddress, skipTest } from "../support/needs.js";
import {
  check,
  findingAppears,
  followFinding,
  infoCheck,
  partsOf,
  replicaOf,
  send,
  sendAll,
  start,
  untilLinked,
} from "../support/readiness.js";
import type { RedisServer } from "../support/redis-server.js";
import { SmallDisk } from "../support/small-disk.js";

const DUCK = { username: "duck", password: "secret" };
const VALKEY = { program: "valkey-server" } as const;
const ACL_COMMAND = /(ACL SETUSER [^`]*)/;
const SETTING = /[Ss]et `(\S+ \w+)`/;

/** The arguments are read at each call, so a test can change them. */
function itemsOf(...args: Parameters<typeof check>) {
  return async () => (await check(...args)).items;
}

async function startPair(t: TestContext, config: Parameters<typeof start>[1] = {}) {
  const primary = await start(t, config);
  return [primary, await start(t, { ...config, ...replicaOf(primary) })] as const;
}

function setOn(servers: readonly RedisServer[], hint: string, pattern = SETTING): Promise<void> {
  return sendAll(servers, `CONFIG SET ${partsOf(hint, pattern).join(" ")}`);
}

void describe("rights and logins", { concurrency: true }, () => {
  const writable = { "replica-read-only": "no" };
  for (const [finding, rules, config, isReadOnly] of [
    [/are not verified, because observing/, "-acl", {}, true],
    [/^Cannot read or set replica-read-only/, "-config", {}, false],
    [/CONFIG SET is denied: fencing cannot/, "-config|set", writable, false],
  ] as const)
    longTest(`the ACL command for ${finding.source} resolves it`, async (t) => {
      const servers = await startPair(t, { ...config, user: `duck on >secret ~* +@all ${rules}` });

      await followFinding(itemsOf(servers, DUCK, { isReadOnly }), finding, (hint) =>
        sendAll(servers, ...partsOf(hint, ACL_COMMAND)),
      );
    });

  longTest("replica-read-only yes resolves the finding without CONFIG SET for the user", async (t) => {
    const servers = await startPair(t, { ...writable, user: "duck on >secret ~* +@all -config|set" });

    await followFinding(itemsOf(servers, DUCK), /CONFIG SET is denied/, (hint) => setOn(servers, hint));
  });

  longTest("an AOF is turned on where the snapshot settings cannot be read", async (t) => {
    const server = await start(t, { user: "duck on >secret ~* +@all -config|get" });

    await followFinding(itemsOf([server], DUCK), /^AOF is off/, (hint) =>
      setOn([server], hint, /`CONFIG SET (.*?)`/),
    );
  });

  longTest("allowing CONFIG GET reveals appendfsync", async (t) => {
    const server = await start(t, { appendonly: "yes", user: "duck on >secret ~* +@all -config|get" });

    await followFinding(itemsOf([server], DUCK), /^appendfsync cannot be read/, (hint) =>
      sendAll([server], ...partsOf(hint, ACL_COMMAND)),
    );
  });

  longTest(
    "a masterauth that is right but cannot be read is verified with the right in the hint",
    async (t) => {
      const user = ["duck on >secret ~* +@all -config|get", "default on nopass ~* +@all -replconf"];
      const servers = await startPair(t, { user, masteruser: "duck", masterauth: "secret" });

      await followFinding(itemsOf(servers, DUCK), /^Cannot verify masterauth/, (hint) =>
        sendAll(servers, ...partsOf(hint, ACL_COMMAND)),
      );
    },
  );

  longTest("a test login that finds no free connection succeeds with a higher maxclients", async (t) => {
    // One connection is free: enough for the inspection, but not for three concurrent test logins.
    const user = "sync on >a >b >c >d +@all";
    const servers = await Promise.all(
      ["a", "b", "c", "d"].map((masterauth) => start(t, { user, masteruser: "sync", masterauth })),
    );
    const [primary] = servers;
    const admin = new Redis(primary.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());
    await admin.call("CONFIG", "SET", "maxclients", "2");

    await followFinding(itemsOf(servers), /a test login to another node did not complete/, (hint) =>
      admin.call("CONFIG", "SET", ...partsOf(hint, /new connections \((\w+)\)/), "100"),
    );
  });

  longTest("the right password in the health check resolves a denied INFO", async (t) => {
    const server = await start(t, { user: "duck on >secret ~* +@all", requirepass: "other" });
    const login = { ...DUCK, password: "outdated" };

    await followFinding(itemsOf([server], login), /^Failover needs INFO/, (hint) => {
      assert.match(hint, /^Correct the username and password of the cluster's health check/);
      login.password = DUCK.password;
    });
  });

  longTest("both passwords in the health check resolve a change on one server", async (t) => {
    const servers = [await start(t, { requirepass: "NEW" }), await start(t, { requirepass: "OLD" })];
    const login: Record<string, string | string[]> = { password: "OLD" };
    const driver = new RedisDriver({
      addr: servers[0].addr,
      checks: [infoCheck(login)],
      clock: systemClock,
      timeoutMs: 5_000,
    });
    atEnd(t, () => driver.close());

    await followFinding(itemsOf(servers, login), /^Failover needs INFO/, async (hint) => {
      await assert.rejects(driver.info(), { hint });
      login.password = partsOf(hint, /`password: \[(\w+), (\w+)\]`/);
    });
  });

  for (const channels of ["resetchannels", "allchannels"])
    longTest(`the rights in the hint tell an application from a Sentinel (${channels})`, async (t) => {
      const servers = await startPair(t, { user: `duck on >secret ~* ${channels} +@all -@pubsub` });
      for (const { port } of servers) {
        const application = new Redis(port, "127.0.0.1");
        atEnd(t, () => application.disconnect());
        await application.subscribe("news");
      }
      const cluster = clusterOf({ name: "cache", failover: "auto" });
      const checklist = async () => checkSentinels(cluster, (await check(servers, DUCK)).inspection);

      await followFinding(checklist, /^A Sentinel may manage/, async (hint) => {
        const [always, unlessAll] = partsOf(
          hint,
          /run `(.*)`\. Unless the user has allchannels, also run `(.*?)`/,
        );
        await sendAll(servers, always);
        if (channels !== "allchannels") await sendAll(servers, unlessAll);
      });
    });
});

void describe("addresses", () => {
  longTest("protected mode ends with a password on both sides, or with the setting", async (t) => {
    const host = needNonLoopbackAddress();
    const config = { bind: `127.0.0.1 ${host}` };
    const [one, two] = [await start(t, config), await start(t, config)];
    const login: Record<string, string> = {};

    await followFinding(
      itemsOf([{ addr: `${host}:${one.port}` }]),
      /^Protected mode|^Cannot inspect/,
      (hint) => setOn([one], hint, /`([^`]*)` also works/),
    );
    await followFinding(
      itemsOf([{ addr: `${host}:${two.port}` }], login),
      /^Protected mode|^Cannot inspect/,
      async (hint) => {
        const [setting, key = ""] = partsOf(
          hint,
          /^Set (\w+) on that server, and the same (\w+) in the health check/,
        );
        await sendAll([two], `CONFIG SET ${setting} secret`);
        login[key] = "secret";
      },
    );
  });

  longTest("an announced address is corrected on the server, or becomes the node's address", async (t) => {
    const wrong = await start(t, { "replica-announce-ip": "127.0.0.9", "replica-announce-port": "1" });
    const right = await start(t, { "replica-announce-ip": "127.0.0.9", bind: "127.0.0.1 127.0.0.9" });
    const node = { addr: right.addr };
    const finding = /announces itself as (\S+)\. |^Cannot inspect/;

    await followFinding(itemsOf([wrong]), finding, (hint) =>
      setOn([wrong], hint, /^Set (\S+ \S+) and (\S+ \d+) /),
    );
    const { message } = await findingAppears(itemsOf([node]), finding);
    await followFinding(itemsOf([node]), finding, (hint) => {
      assert.match(hint, /or configure the node with the announced address$/);
      [node.addr = ""] = partsOf(message, finding);
    });
  });

  for (const [name, isTls, replication] of [
    ["is turned on for TLS ports", true, "no"],
    ["is turned off for plain ports", false, "yes"],
    ["stays on, and the nodes move to the TLS ports", false, "yes"],
  ] as const)
    longTest(`replication works once tls-replication ${name}`, async (t) => {
      const authority = createAuthority();
      atEnd(t, () => authority.remove());
      const { certFile, keyFile } = authority.issue(["IP:127.0.0.1"]);
      const startOne = async () => {
        const port = await freePort();
        const server = await start(t, {
          "tls-port": String(port),
          "tls-cert-file": certFile,
          "tls-key-file": keyFile,
          "tls-ca-cert-file": authority.caFile,
          "tls-auth-clients": "no",
          "tls-replication": replication,
        });
        return { ...server, tlsAddr: `127.0.0.1:${port}` };
      };
      const servers = [await startOne(), await startOne()] as const;
      let usesTls: boolean = isTls;
      const nodes = () => servers.map(({ addr, tlsAddr }) => ({ addr: usesTls ? tlsAddr : addr }));
      const checklist = () => itemsOf(nodes(), usesTls ? { tls: { ca_file: authority.caFile } } : {})();

      await followFinding(checklist, /^tls-replication is/, async (hint) => {
        if (!name.startsWith("stays")) return setOn(servers, hint);
        assert.match(hint, /or use the TLS ports as node addresses and `tls` in the health check$/);
        usesTls = true;
      });

      await sendAll([servers[1]], `REPLICAOF ${nodes()[0]?.addr.replace(":", " ")}`);
      await untilLinked(servers[1]);
    });
});

void describe("versions and modules", () => {
  for (const [finding, programs] of [
    [/^After a failover to .* would fail its next full sync/, ["redis-server", "valkey-server"]],
    [/cannot sync from the primary/, ["valkey-server", "redis-server"]],
  ] as const)
    longTest(`the version in the hint for ${finding.source} resolves it, and keeps the data`, async (t) => {
      const first = await start(t, {}, { program: programs[0] });
      await send(first, "SET", "kept", "1");
      const second = await start(t, replicaOf(first), { program: programs[1] });
      const [old, newer] = programs[0] === "redis-server" ? [first, second] : [second, first];

      await followFinding(itemsOf([first, second]), finding, async (hint) => {
        const [product = ""] = partsOf(hint, /^Run (\w+) \S+ on every node/);
        if (old === first) await untilLinked(newer);
        await old.stop();
        await send(newer, "REPLICAOF", "NO", "ONE");
        const program = product === "Valkey" ? "valkey-server" : "redis-server";
        await untilLinked(await start(t, replicaOf(newer), { program, port: old.port }));
      });

      assert.equal(await send(old, "GET", "kept"), "1");
    });

  /** The items for a real primary and replica, as if they reported these versions and modules. */
  async function pretend(
    t: TestContext,
    reports: { version: string; modules?: InspectedServer["modules"] }[],
  ) {
    const pair = await startPair(t);
    await untilLinked(pair[1]);
    const { inspection } = await check(pair);
    return async () => {
      const servers = inspection.servers.map((server, at) => {
        const [product, number = ""] = reports[at]?.version.split(" ") ?? [];
        const fields =
          product === "Valkey"
            ? { redis_version: "7.2.4", valkey_version: number }
            : { redis_version: number };
        return {
          ...server,
          info: new Map([...server.info, ...Object.entries(fields)]),
          modules: reports[at]?.modules ?? {},
        };
      });
      return serverChecks(clusterOf({ name: "cache" }), CONFIG_DEFAULTS.failover, { ...inspection, servers });
    };
  }

  for (const [finding, primary, replica, wanted] of [
    [/would fail its next full sync from the primary/, "Redis 7.4.0", "Redis 7.2.0", "Redis 7.4.0"],
    [/may fail .* hash fields with an expiry/, "Valkey 9.1.0", "Valkey 8.1.0", "Valkey 9.1.0"],
    [/^After a failover .* may have a new RDB format/, "Redis 8.8.0", "Redis 99.0.0", "Redis 99.0.0"],
    // Neither loads the other's format, so a move to the replica's version would lose the data.
    [/^After a failover .* cannot load RDB format 80/, "Redis 7.4.0", "Valkey 9.0.0", "Redis 7.4.0"],
    [/cannot pause writes/, "Redis 6.0.20", "Redis 6.0.20", "Redis 6.2"],
  ] as const)
    longTest(`${primary} with a replica on ${replica} is told to run ${wanted}`, async (t) => {
      const reports: { version: string }[] = [{ version: primary }, { version: replica }];

      await followFinding(await pretend(t, reports), finding, (hint) => {
        const [version = ""] = partsOf(hint, /^(?:Run|Upgrade to) (\w+ [\d.]+) /);
        assert.equal(version, wanted);
        reports.fill({ version });
      });
    });

  for (const [finding, modules] of [
    [/^Module json is loaded on/, {}],
    [/^Module json is older/, { json: 1 }],
  ] as const)
    longTest(`equal modules resolve ${finding.source}`, async (t) => {
      const complete = { version: "Redis 7.2.0", modules: { json: 2 } };
      const reports = [complete, { ...complete, modules }];

      await followFinding(await pretend(t, reports), finding, (hint) => {
        assert.match(hint, /^Load the same modules, in the same versions, on every node/);
        reports.fill(complete);
      });
    });
});

void describe("data and files", () => {
  longTest("a replica whose data exceeds its maxmemory gets the primary's limit", async (t) => {
    const servers = await startPair(t, { maxmemory: "100mb", "maxmemory-policy": "allkeys-lru" });
    await send(servers[0], "SETRANGE", "large", "10000000", "x");
    await send(servers[1], "CONFIG", "SET", "maxmemory", "5mb");

    await followFinding(itemsOf(servers), /the data already exceeds/, (hint) => setOn(servers, hint));

    assert.equal(await send(servers[0], "EXISTS", "large"), "1");
  });

  longTest("a cache keeps its limit if a replica has none", async (t) => {
    const servers = await startPair(t, { maxmemory: "100mb", "maxmemory-policy": "allkeys-lru" });
    await send(servers[1], "CONFIG", "SET", "maxmemory", "0");

    await followFinding(itemsOf(servers), /^maxmemory is/, (hint) => setOn(servers, hint));

    assert.match(await send(servers[0], "INFO", "memory"), /maxmemory_human:100\.00M/);
  });

  longTest("a replica that lacked a database and rejected its writes gets all data", async (t) => {
    const primary = await start(t, { databases: "32" }, VALKEY);
    const logfile = join(await temporaryFolder(t), "redis.log");
    let replica = await start(t, { ...replicaOf(primary), logfile }, VALKEY);
    await untilLinked(replica);
    await send(primary, "EVAL", "redis.call('select', 16) redis.call('set', 'key', 1)", "0");
    const checklist = itemsOf([primary, replica]);
    const databases = await findingAppears(checklist, /^databases is 16 .* have keys in the additional ones/);

    await followFinding(checklist, /^Replicated writes have failed/, async (hint) => {
      assert.match(await readFile(logfile, "utf8"), /out of range.* command 'select'/);
      assert.match(
        hint,
        /^The replica's Redis log names the commands\. Correct the cause.*restart it without its RDB and AOF files, which discards/,
      );
      const [name = "", value = ""] = partsOf(
        databases.hint,
        /^Set `(\w+) (\d+)` in the configuration file of these nodes, and restart/,
      );
      await replica.stop();
      replica = await start(t, { ...replicaOf(primary), [name]: value }, { ...VALKEY, port: replica.port });
    });

    await untilLinked(replica);
    assert.match(await send(replica, "INFO", "keyspace"), /^# Keyspace\s+db16:keys=1,\S+\s*$/);
  });

  for (const [command, obstacle] of [
    ["BGSAVE", "dump.rdb"],
    ["BGREWRITEAOF", "appendonlydir/appendonly.aof.1.base.rdb"],
  ] as const)
    longTest(`a failed ${command} is reported until the command in the hint succeeds`, async (t) => {
      const logfile = join(await temporaryFolder(t), "redis.log");
      const server = await start(t, { logfile });
      // A folder in the place of the file also stops root.
      await mkdir(join(server.dir, obstacle), { recursive: true });
      await send(server, command);

      await followFinding(itemsOf([server]), /^Saving to disk fails/, async (hint) => {
        assert.match(hint, /^Check the Redis log/);
        assert.match(await readFile(logfile, "utf8"), /Is a directory/);
        await rm(join(server.dir, obstacle), { recursive: true });
        await sendAll([server], ...partsOf(hint, /After the repair, run `(\w+)`/));
      });
    });

  longTest("a failed AOF write is reported until there is space again", async (t) => {
    const disk = new SmallDisk(await temporaryFolder(t), 1);
    if (process.getuid?.() !== 0) skipTest("needs root to mount a small disk");
    disk.mount();
    atEnd(t, () => disk.unmount());
    const logfile = join(await temporaryFolder(t), "redis.log");
    const server = await start(t, { appendonly: "yes", logfile }, { dir: disk.path });
    disk.fill();
    await send(server, "SET", "key", "1");

    await followFinding(itemsOf([server]), /^Saving to disk fails .*aof_last_write_status/, async (hint) => {
      assert.match(hint, /^Check the Redis log, the free disk space/);
      assert.match(await readFile(logfile, "utf8"), /No space left on device/);
      disk.free();
    });
  });

  longTest("a server that is started with a configuration file can save its role", async (t) => {
    const server = await start(t);

    await followFinding(itemsOf([server]), /has no configuration file|^Cannot inspect/, async (hint) => {
      assert.match(hint, /^Start Redis with a configuration file that it can write/);
      const configFile = join(await temporaryFolder(t), "redis.conf");
      await writeFile(configFile, "");
      await server.stop();
      await start(t, {}, { configFile, port: server.port });
    });

    assert.equal(await send(server, "CONFIG", "REWRITE"), "OK");
  });
});
