/** An idle coordinator notices that a real etcd would not accept a change. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { TestContext } from "node:test";
import { systemClock } from "../../../common/async/clock.js";
import type { EtcdConfig } from "../../../common/config/schema/store.js";
import { ClusterduckError } from "../../../common/errors.js";
import { longTest } from "../../../test/support/effort.js";
import { openClient, openLog, startEtcd } from "../../../test/support/etcd-fixture.js";
import { until } from "../../../test/support/until.js";
import type { ReplicatedLog } from "../replicated-log.js";
import { EtcdClient } from "./client/client.js";
import { EtcdKeys } from "./keys.js";

/** Runs all periodic tasks every 100 ms. */
function openIdleLog(t: TestContext, config: EtcdConfig): Promise<ReplicatedLog> {
  const clock = {
    ...systemClock,
    sleep: (_: number, signal?: AbortSignal) => systemClock.sleep(100, signal),
  };
  return openLog(t, { ...config, compacts: false }, "c1", { clock });
}

async function untilReported(log: ReplicatedLog, expected: RegExp): Promise<void> {
  await until(() => expected.test(log.status().trouble?.message ?? ""), "the report");
}

async function untilRecovered(log: ReplicatedLog): Promise<void> {
  await until(() => log.leadership().isLeader && log.status().trouble === undefined, "the recovery");
  assert.equal(log.status().commitIndex, 0);
}

describe("etcd refuses changes", { concurrency: true }, () => {
  test("a permission that is reduced to reading is reported", async (t) => {
    const { admin, addUser, grant } = await startEtcd(t);
    const config = await addUser();
    await admin("auth/enable");
    const log = await openIdleLog(t, config);

    await grant("READ");

    await untilReported(log, /rejects changes: etcdserver: permission denied/);
    await grant();
    await untilRecovered(log);
  });

  longTest("the NOSPACE alarm is reported", async (t) => {
    const { etcd, config } = await startEtcd(t);
    const log = await openIdleLog(t, config);

    await etcd.setFull(true);

    await untilReported(log, /rejects changes: .*space exceeded/);
    await etcd.setFull(false);
    await untilRecovered(log);
  });
});

longTest(
  "writes that time out while the lease stays alive are reported, and the check changes nothing",
  async (t) => {
    const { config } = await startEtcd(t);
    const log = await openIdleLog(t, config);
    const client = openClient(t, config);
    const { tier } = new EtcdKeys(config.prefix);
    const before = await client.range(tier);

    const stalled = t.mock.method(EtcdClient.prototype, "transact", async () => {
      throw new ClusterduckError("UNREACHABLE", "No response in time");
    });

    await untilReported(log, /No response in time/);
    stalled.mock.restore();
    await untilRecovered(log);
    assert.equal((await client.range(tier)).revision, before.revision);
  },
);
