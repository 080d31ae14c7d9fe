/** Failover records and agent state that released programs wrote (test/fixtures/make-redis.sh) open whole. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { StateStore } from "../../agent/state-store.js";
import { realDisk } from "../../coordinator/log/storage/disk.js";
import { readSnapshotFile } from "../../coordinator/log/storage/snapshot-file.js";
import { StateMachine } from "../../coordinator/state/machine.js";
import { currentPrimary, primaryRecord } from "../../coordinator/state/primary.js";

const [OLD, NEW] = ["127.0.0.1:6401", "127.0.0.1:6402"];

for (const level of [14, 15])
  test(`the state after a failover at feature level ${level} opens`, async () => {
    const folder = fileURLToPath(new URL(`../fixtures/level-${level}`, import.meta.url));
    const machine = new StateMachine();

    await machine.load((await readSnapshotFile(realDisk, `${folder}/backup.snap`)).data);
    const { fencing, nodes } = await new StateStore(folder).load();

    const record = primaryRecord(machine.view, "cache");
    assert.equal(machine.view.featureLevel.level, level);
    assert.equal(currentPrimary(machine.view, "cache")?.node.addr, NEW);
    assert.equal(fencing[`cache/${NEW}`]?.runId, record?.end.run);
    assert.deepEqual(nodes[0]?.guard, { others: [NEW] });
    if (level === 14) return;
    assert.equal(record?.replication?.replicas[OLD]?.exclusion, null);
    assert.equal(record?.backups?.[0]?.addr, OLD);
    assert.deepEqual(fencing[`cache/${OLD}`]?.upstream, { addr: NEW, runId: record?.end.run });
  });
