/** Compaction and the quota of a real etcd. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { systemClock } from "../../../common/async/clock.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { atEnd } from "../../../test/support/at-end.js";
import { longTest } from "../../../test/support/effort.js";
import { openClient, openLog, startEtcd } from "../../../test/support/etcd-fixture.js";
import { until } from "../../../test/support/until.js";
import type { EtcdClient } from "./client/client.js";
import { classifyEtcdError } from "./client/errors.js";
import { EtcdKeys } from "./keys.js";
import { EtcdMaintenance } from "./maintenance.js";
import { put } from "./client/operations.js";

const keys = new EtcdKeys("/clusterduck");

/** Runs the tasks every 30 ms. @returns A function that returns the warnings as text. */
function maintain(t: TestContext, client: EtcdClient, compacts = true): () => string {
  const clock = { ...systemClock, sleep: (_: number, signal?: AbortSignal) => systemClock.sleep(30, signal) };
  const maintenance = new EtcdMaintenance({
    client,
    keys,
    compacts,
    isLeader: () => true,
    clock,
    logger: silentLogger,
  });
  const stop = new AbortController();
  const running = maintenance.run(stop.signal);
  atEnd(t, () => {
    stop.abort();
    return running;
  });
  return () => maintenance.warnings.map(({ message, hint }) => `${message}; ${hint}`).join("\n");
}

/** @returns The revision of the write. */
async function write(client: EtcdClient, value: Uint8Array | string = ""): Promise<bigint> {
  return (await client.transact({ success: [put(keys.leader, value)] })).header?.revision ?? 0n;
}

longTest("the leader compacts etcd's history", async (t) => {
  const client = openClient(t, (await startEtcd(t)).config);
  const old = await write(client);
  await write(client);

  const warnings = maintain(t, client);

  await until(() => client.isCompacted(keys.leader, old), "the compaction");
  assert.equal(warnings(), "");
});

longTest("a denied compaction is a warning until etcd is compacted by other means", async (t) => {
  const { admin, addUser } = await startEtcd(t);
  const config = await addUser();
  await admin("auth/enable");
  const client = openClient(t, config);
  const revision = await write(client);
  // etcd denies it from 3.4.42, 3.5.28 and 3.6.9 on. For an older etcd, the test supplies the error.
  const isAllowed = await client.compact(1n).then(
    () => true,
    () => false,
  );
  if (isAllowed)
    t.mock.method(client, "compact", async () => {
      throw classifyEtcdError(new Error("etcdserver: permission denied"), config);
    });

  const warnings = maintain(t, client);

  await until(() => /only root.*--auto-compaction-retention/.test(warnings()), warnings);
  await admin("kv/compaction", { revision: String(revision) });
  await until(() => warnings() === "", warnings);
});

longTest(
  "an ordinary user is warned before the quota is reached, and of the alarm; compact: false keeps the history",
  async (t) => {
    const { admin, addUser, config } = await startEtcd(t, {
      flags: ["--quota-backend-bytes", "4000000", "--backend-batch-limit", "1"],
    });
    const client = openClient(t, await addUser());
    await admin("auth/enable");
    const first = await write(client);
    const warnings = maintain(t, client, false);

    const fill = async (): Promise<void> => {
      while ((await client.status()).dbSize < 3_250_000n) await write(client, randomBytes(20_000));
    };
    const followHint = async (): Promise<void> => {
      const flags = [
        "--endpoints",
        config.endpoints.join(),
        "--user",
        "root:root",
        "--command-timeout",
        "60s",
      ];
      let revision = "";
      for (const [command] of warnings().matchAll(/(?<=`etcdctl )[^`]+/g)) {
        const args = command.replace("REVISION", revision).split(" ");
        const { stdout } = await promisify(execFile)("etcdctl", [...flags, ...args]);
        revision ||= /"revision":(\d+)/.exec(stdout)?.[1] ?? "";
      }
      await until(() => warnings() === "", warnings);
      await write(client, randomBytes(1_000_000));
    };

    await fill();

    await until(
      () => /uses 3\.\d MB of its quota of 4\.0 MB.*--quota-backend-bytes/.test(warnings()),
      warnings,
    );
    await assert.rejects(write(client, randomBytes(1_000_000)), { code: "DISK_FULL" });
    await until(() => /NOSPACE.*alarm disarm/.test(warnings()), warnings);
    assert.equal(await client.isCompacted(keys.leader, first), false);
    await followHint();

    await fill();
    await until(() => warnings().includes("of its quota"), warnings);
    await followHint();
  },
);

longTest("the log's status has the warnings", async (t) => {
  const { config } = await startEtcd(t, {
    flags: ["--quota-backend-bytes", "1000000", "--backend-batch-limit", "1"],
  });
  const client = openClient(t, config);
  while ((await client.status()).dbSize < 810_000n) await write(client, randomBytes(5_000));

  const log = await openLog(t, config, "c1");

  const { message } = await until(() => log.status().storeWarnings?.[0] ?? null, "the warning");
  assert.match(message, /of its quota of 1\.0 MB/);
});

longTest("a user who may not read etcd's status gets the quota warning from its metrics", async (t) => {
  const { config } = await startEtcd(t);
  const client = openClient(t, config);
  t.mock.method(client, "status", () =>
    Promise.reject(classifyEtcdError(new Error("etcdserver: permission denied"), config) as Error),
  );
  t.mock.method(
    client,
    "metrics",
    async () => "etcd_mvcc_db_total_size_in_bytes 9e+06\netcd_server_quota_backend_bytes 1e+07\n",
  );

  const warnings = maintain(t, client, false);

  await until(() => warnings().includes("uses 9.0 MB of its quota"), warnings);
});
