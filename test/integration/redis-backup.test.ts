/** Exports and compares datasets of real servers. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdir } from "node:fs/promises";
import { basename, join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { Redis } from "ioredis";

import type { DatasetOrder } from "../../common/model/redis/backup.js";
import { runBackupProcess } from "../../modules/redis/backup/backup-process.js";
import { runBackup } from "../../modules/redis/backup/run-backup.js";
import { parseInfo } from "../../common/redis/info-text.js";
import { datasetId, parseStatus } from "../../common/redis/status.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { aBackupOrder } from "../support/backup-order.js";
import { backupProcessesOf } from "../support/backup-processes.js";
import { longTest } from "../support/effort.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisProgram } from "../support/redis-server.js";
import type { RedisServerOptions } from "../support/redis-server.js";
import { until } from "../support/until.js";

const BINARY = randomBytes(300_000);
const EXPIRY = String(Date.now() + 3_600_000);
const LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 7 end)";
const FILL = `for i = 1, 100 do
  local v = string.rep('v', 700) .. i
  redis.call('set', i, i) redis.call('sadd', 'small' .. i % 3, 'm' .. i)
  redis.call('rpush', 'list', v) redis.call('sadd', 'set', v) redis.call('hset', 'hash', i, v)
  redis.call('zadd', 'zset', i / 10, v) redis.call('xadd', 'stream', i .. '-1', 'f', v)
end
redis.call('select', 9) redis.call('set', '', '')`;

async function start(t: TestContext, options: RedisServerOptions) {
  const config = { "enable-debug-command": "yes", ...options.config };
  const server = await startRedis({ ...options, config, waitFor: "ready" });
  const client = new Redis(server.port, "127.0.0.1");
  atEnd(t, () => (client.disconnect(), server.stop()));
  const run = (command: string) => client.call(...(command.split(" ") as [string, ...string[]]));
  const fill = async (): Promise<void> => {
    await client.flushall();
    await client.eval(FILL, 0);
    await client.mset(BINARY, "long name", "string", BINARY);
    await client.call("FUNCTION", "LOAD", "REPLACE", LIBRARY);
    await run(`PEXPIREAT 1 ${EXPIRY}`);
    await run("XGROUP CREATE stream group 0");
    await run("XREADGROUP GROUP group reader COUNT 9 STREAMS stream >");
  };
  return {
    addr: server.addr,
    client,
    run,
    fill,
    status: async () => parseStatus(parseInfo(await client.info())),
  };
}

async function startFenced(t: TestContext, program: RedisProgram) {
  const [fenced, dir] = [await start(t, { program }), await temporaryFolder(t)];
  await fenced.fill();
  await fenced.run("REPLICAOF 127.0.0.1 0");
  const backUp = async (changes: Partial<DatasetOrder> = {}, onProgress = (): void => undefined) => {
    const order = aBackupOrder(fenced.addr, { datasetId: datasetId(await fenced.status()), ...changes });
    return runBackup({ order, checks: [], partial: join(dir, "x.partial"), onProgress });
  };
  return { fenced, dir, backUp };
}

for (const [name, program] of Object.entries({
  Redis: "redis-server",
  Valkey: "valkey-server",
} as const)) {
  test(`${name} loads a backup with the same content, and a repeated order finds the file`, async (t) => {
    const { fenced, dir, backUp } = await startFenced(t, program);
    await fenced.run("ACL SETUSER default -memory");

    const outcome = await backUp();

    assert.ok(outcome.phase === "saved", JSON.stringify(outcome));
    assert.deepEqual(await backUp(), outcome);
    const restored = await start(t, { program, dir, config: { dbfilename: basename(outcome.path) } });
    assert.equal(await restored.run("DEBUG DIGEST"), await fenced.run("DEBUG DIGEST"));
    assert.equal(await restored.run("FCALL f 0"), 7);
  });

  longTest(
    `${name} needs no backup only if the primary has the same content, or max_discard allows it`,
    async (t) => {
      const { fenced, backUp } = await startFenced(t, program);
      const primary = await start(t, { program });
      const { runId } = await primary.status();
      const after = async (change: string, comparison = {}, kind: DatasetOrder["kind"] = "diverged") => {
        await primary.fill();
        await primary.run(change);
        return JSON.stringify(
          await backUp({
            kind,
            filesMax: 0,
            comparison: { primary: primary.addr, runId, discardBytesMax: 0, ...comparison },
          }),
        );
      };

      assert.match(await after("PING"), /"unneeded","bytes":0/);
      assert.match(
        await primary.client.info("commandstats"),
        /cmdstat_getrange/,
        "large keys are read in pages",
      );
      for (const change of [
        ...[
          "SET 2 x",
          "RENAME 2 other",
          "PERSIST 1",
          "EXPIRE 2 900",
          "SET new 1",
          "SETRANGE string 299000 changed",
        ],
        ...[
          "RPOPLPUSH list list",
          "SPOP set",
          "SPOP small1",
          "HSET hash 9 x",
          `ZINCRBY zset 1 ${"v".repeat(700)}9`,
          "SET hash x",
        ],
        ...["XDEL stream 99-1", "XACK stream group 9-1", "SWAPDB 9 8", "FUNCTION FLUSH"],
        ...(name === "Valkey" ? ["HEXPIRE hash 900 FIELDS 1 9"] : []),
      ])
        assert.match(await after(change), /failed.*differs/, change);
      assert.match(await after("SET new 1", {}, "precaution"), /unneeded/);
      assert.match(await after("SET 2 x", { discardBytesMax: 1_000 }), /unneeded/);
      assert.match(await after("DEL string", { discardBytesMax: 1_000 }), /failed.*max_discard/);
      assert.match(await after("PING", { runId: "other" }), /failed.*is not the primary/);
      await fenced.run("ACL SETUSER default -@read");
      assert.match(await after("PING"), /failed.*NOPERM/);
      assert.match(await after("FLUSHALL", { discardBytesMax: 1e9 }), /unneeded/);
    },
  );
}

test("a backup that fails says why, and leaves no file", async (t) => {
  const { fenced, dir, backUp } = await startFenced(t, "redis-server");

  assert.match(JSON.stringify(await backUp({ fileBytesMax: 100_000 })), /max_backup_size/);
  assert.match(JSON.stringify(await backUp({ datasetId: "earlier" })), /dataset changed/);
  assert.match(
    JSON.stringify(await backUp({}, () => void fenced.run("REPLICAOF NO ONE"))),
    /dataset changed/,
  );
  await fenced.run("REPLICAOF 127.0.0.1 0");
  await fenced.run("ACL SETUSER default -dump");
  assert.match(JSON.stringify(await backUp()), /NOPERM/);

  assert.deepEqual(await readdir(dir), []);
});

longTest("backups in a row share one process, which exits when none follows", async (t) => {
  const fenced = await start(t, {});
  await fenced.fill();
  await fenced.run("REPLICAOF 127.0.0.1 0");
  const order = aBackupOrder(fenced.addr, { datasetId: datasetId(await fenced.status()) });
  const pids = new Set<number>();
  const notePids = () => backupProcessesOf(process.pid).forEach((pid) => pids.add(pid));

  for (const dir of [await temporaryFolder(t), await temporaryFolder(t)]) {
    const task = { order, checks: [], partial: join(dir, "file.partial") };
    assert.equal((await runBackupProcess(task, notePids, new AbortController().signal)).phase, "saved");
  }

  assert.equal(pids.size, 1);
  await until(() => backupProcessesOf(process.pid).length === 0, "the process exits");
});
