/** Failures of a real etcd's members. Quiet connections are tested in test/long/etcd-store.test.ts. */
import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { temporaryFolder } from "../../../../test/support/coordinator-program.js";
import { longTest } from "../../../../test/support/effort.js";
import { openClient, openLog, startEtcd } from "../../../../test/support/etcd-fixture.js";
import { until } from "../../../../test/support/until.js";
import { EtcdClient } from "./client.js";
import { classifyEtcdError } from "./errors.js";
import { EtcdKeys } from "../keys.js";
import { put } from "./operations.js";

const keys = new EtcdKeys("/clusterduck");

/** A watch that has delivered its first event. */
async function openWatch(client: EtcdClient) {
  const { header } = await client.transact({ success: [put(keys.leader, "c1")] });
  const watch = client.watch(
    keys.tier,
    header?.revision ?? 0n,
    { includeDeletes: true },
    new AbortController().signal,
  );
  await watch.next();
  return watch;
}

longTest("a keep-alive that times out ends the watches on a frozen member", async (t) => {
  const { etcd, config } = await startEtcd(t);
  const client = openClient(t, config);
  const { id } = await client.grantLease(600);
  const hasEnded = assert.rejects((await openWatch(client)).next(), { code: "STOPPING" });

  etcd.members[0]?.signal("SIGSTOP");

  await until(
    () =>
      client.keepAlive(id, 100).then(
        () => false,
        () => true,
      ),
    "a timeout",
  );
  await hasEnded;
  etcd.members[0]?.signal("SIGCONT");
  assert.ok((await client.keepAlive(id, 60_000)) > 0);
});

longTest("a member without a quorum cancels the watch", async (t) => {
  const { etcd, config } = await startEtcd(t, { size: 2, heartbeatMs: 50, electionMs: 500 });
  const watch = await openWatch(openClient(t, { ...config, endpoints: config.endpoints.slice(0, 1) }));

  await etcd.members[1]?.kill();

  await assert.rejects(watch.next(), /etcdserver: no leader/);
});

longTest("a watch from a compacted revision fails without disturbing the others", async (t) => {
  const client = openClient(t, (await startEtcd(t)).config);
  const current = await openWatch(client);
  await client.compact((await client.range(keys.tier)).revision);

  const old = client.watch(keys.tier, 1n, { includeDeletes: true }, new AbortController().signal);

  await assert.rejects(old.next(), { code: "CONFLICT" });
  await client.transact({ success: [put(keys.leader, "c2")] });
  assert.equal((await current.next()).done, false);
});

longTest(
  "a change that an overloaded etcd rejects is reported as not committed, with the cause",
  async (t) => {
    const { config } = await startEtcd(t);
    const log = await openLog(t, config, "c1", { timeoutMs: 300, leaseTtlMs: 60_000 });
    t.mock.method(EtcdClient.prototype, "transact", async () => {
      throw classifyEtcdError(new Error("etcdserver: too many requests"), config);
    });

    await assert.rejects(log.propose(Buffer.from("a")), {
      code: "NOT_LEADER",
      message: "Cannot commit the change: etcd rejects changes: etcdserver: too many requests",
      hint: /etcd is overloaded/,
    });
  },
);

longTest(
  "a coordinator stops when etcd is restored from a backup, even if no log entry is lost",
  async (t) => {
    const { etcd, config, restart } = await startEtcd(t);
    const backup = temporaryFolder(t);
    const log = await openLog(t, config, "c1");
    await restart(() => cpSync(etcd.dataDirectory, backup, { recursive: true }));
    for (const id of ["c2", "c3"]) await openLog(t, config, id).then((other) => other.close());
    await log.readBarrier();
    const reading = log.entries(0, new AbortController().signal)[Symbol.asyncIterator]().next();
    const hasEnded = assert.rejects(reading, { code: "LOG_CORRUPT", message: /revision fell/ });

    await restart(() => {
      rmSync(etcd.dataDirectory, { recursive: true });
      cpSync(backup, etcd.dataDirectory, { recursive: true });
    });

    await hasEnded;
  },
);
