/** `wait_replicas` with real servers and the built programs, while the nodes change and all servers restart. */
import assert from "node:assert/strict";
import { mkdtemp, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { followHint } from "../support/follow-hint.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { until } from "../support/until.js";

const CHECK = ["failovers", "check", "cache"];
const aof = (appendfsync: string) => ({ appendonly: "yes", appendfsync, "repl-diskless-sync-delay": "0" });

test("a replica that is no node is reported, and counts until it is a node or gone", async (t) => {
  const { folder, primary, sees, succeed, startOther } = await startManagedRedis(t, {
    policy: "{wait_replicas: 1}",
    config: { "repl-diskless-sync-delay": "0" },
  });
  const other = await startOther(await mkdtemp(join(folder, "c-")));
  const isReported = new RegExp(`replicas that are not nodes: ${other.addr}`);
  const survives = /keeps every write that WAIT 1 confirmed if the primary alone is lost/;

  await other.call("REPLICAOF", ...primary.addr.split(":"));
  await sees(["status"], isReported);
  await sees(CHECK, new RegExp(`failover would wait for it, because ${other.addr}`));

  await succeed("nodes", "add", "cache", other.addr);
  await sees(CHECK, survives);
  await sees(["status"], /^(?![^]*(not nodes|would wait))/);

  await succeed("nodes", "remove", "cache", other.addr, "--yes");
  await sees(["status"], isReported);

  await other.kill("SIGKILL");
  await sees(CHECK, survives);
});

test("with appendfsync always, the primary resumes after a crash of all servers, even if it has emptied a queue", async (t) => {
  const { primary, replica, sees, breakLink } = await startManagedRedis(t, {
    policy: "{wait_replicas: 1}",
    config: aof("always"),
  });
  await sees(CHECK, /or if all servers restart/);
  await breakLink();
  await primary.call("EVAL", "for i = 2, 100 do redis.call('del', i) end", "0");

  await Promise.all([replica.kill("SIGKILL"), primary.kill("SIGKILL")]);
  await Promise.all([replica.start(), primary.start()]);

  await sees(["failovers", "show"], /has all that it had accepted/);
  await until(
    async () => (await primary.isWritable()) && (await replica.keys()) === 1,
    "the replica follows",
  );
});

test("an older copy of a durable AOF is not taken for the primary's own", async (t) => {
  const { primary, replica, sees } = await startManagedRedis(t, {
    policy: "{wait_replicas: 1, max_lag: 2s}",
    config: aof("always"),
  });
  await sees(CHECK, /or if all servers restart/);
  const [, dir] = (await primary.call("CONFIG", "GET", "dir")) as string[];
  const file = join(dir, "appendonlydir", "appendonly.aof.1.incr.aof");
  const older = await readFile(file);
  await primary.fill(10);
  await until(async () => (await replica.keys()) === 110, "the replica has the writes");
  // The leader compares with the size of `max_lag` ago.
  await sleep(3_500);

  await replica.kill("SIGKILL");
  await primary.kill("SIGKILL");
  await writeFile(file, older);
  await primary.start();

  await sees(["status"], new RegExp(`restarted\\. Failover waits for ${replica.addr}`));
  assert.equal(await primary.isWritable(), false);
});

test("with appendfsync everysec, equal datasets need no operator after a restart of all servers, but others do", async (t) => {
  const { primary, replica, sees, duckctl, breakLink } = await startManagedRedis(t, {
    policy: "{wait_replicas: 1}",
    config: aof("everysec"),
  });
  const restartAll = async (): Promise<void> => {
    await replica.kill("SIGTERM");
    await until(
      async () => (await primary.call("GET", "lock")) === null,
      "only the primary deletes the lock",
    );
    await primary.kill("SIGTERM");
    await primary.start();
    // A replica that syncs before the fence really has the same data.
    await until(
      async () => String(await primary.call("INFO").catch(() => "")).includes("role:slave"),
      "the restarted primary is fenced",
    );
    await replica.start();
  };
  await sees(CHECK, /if the primary alone is lost\./);
  await primary.call("SET", "lock", "owner", "PX", "1000");
  await primary.call("WAIT", "1", "0");

  await restartAll();

  await sees(["failovers", "show"], /has all that any server still had/);
  await sees(CHECK, /if the primary alone is lost\./);
  await breakLink();
  await primary.call("SET", "1", "another value of an old key");

  await restartAll();

  await sees(["status"], /waits for an operator(?![^]*being compared)[^]*--force/);
  const refused = await duckctl("nodes", "promote", "cache", primary.addr);
  assert.match(refused.err, /nothing shows which server has all confirmed writes/);
  assert.deepEqual([await primary.isWritable(), await replica.isWritable()], [false, false]);

  await followHint({ duckctl }, /waits for an operator/, { fill: { ADDR: primary.addr } });
  await sees(["failovers", "show"], /promotion was forced/);
  assert.equal(await primary.isWritable(), true);
});
