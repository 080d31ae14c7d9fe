import assert from "node:assert/strict";
import { test } from "node:test";

import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { datasetId } from "../../../../common/redis/status.js";
import { aServer, aView } from "../../../../test/support/failover-views.js";
import type { FailoverRecord } from "../../../../coordinator/state/failover/model.js";
import { planBackup } from "./plan-backup.js";
import { planRepairs } from "./plan-repairs.js";
import { overwriteId } from "../datasets/overwrites.js";
import type { ClusterView, LiveServer, ServerAttempts } from "../view.js";

const primary = aServer("a:1", { role: "primary" }) as LiveServer;
const restarted = aServer("x:1", { role: "fenced", replicationId: "aof", hasBacklog: false }) as LiveServer;

function having(addr: string, attempts: Partial<ServerAttempts>): LiveServer {
  return { ...restarted, addr, attempts: { ...restarted.attempts, ...attempts } };
}

test("a new leader resyncs a server only if the committed backup is of its present dataset", () => {
  const planWith = (id: string): string => {
    const view = aView([primary, restarted]);
    const backups: FailoverRecord["backups"] = [
      { addr: "x:1", coordinator: "c1", path: "x.rdb", keys: 1, bytes: 1, atMs: 0, datasetId: id },
    ];
    return planRepairs({ ...view, record: { ...view.record, backups } } as ClusterView, primary).kind;
  };

  assert.equal(planWith(datasetId(restarted.status)), "attach");
  assert.equal(planWith(datasetId({ ...restarted.status, runId: "earlier" })), "backUp");
});

test("a running backup counts towards the limit, beyond which a dataset is only compared", () => {
  const policy = { ...CONFIG_DEFAULTS.failover, backups: 1, maxDiscardBytes: 7 };
  const view = aView([primary, restarted, having("y:1", { isBackingUp: true })], { policy });

  const { filesMax, comparison } = planBackup(view, restarted);

  assert.equal(planRepairs(view, primary).kind, "backUp");
  assert.deepEqual([filesMax, comparison?.discardBytesMax], [0, 7]);
});

test("the first replica waits for the comparison of another one, but not for its backup", () => {
  const equal = having("x:1", { allowedOverwrite: overwriteId(aView([primary]), restarted.status) });
  const planWith = (isComparing: boolean): string =>
    planRepairs(
      aView([primary, equal, having("y:1", { isBackingUp: true, isComparing })], { wallMs: 1_000 }),
      primary,
    ).kind;

  assert.deepEqual([planWith(true), planWith(false)], ["wait", "attach"]);
});

test("the first replica waits for one that loads its files, but not for one that loads a sync", () => {
  const equal = having("x:1", { allowedOverwrite: overwriteId(aView([primary]), restarted.status) });
  const planWith = (isSyncing: boolean): string => {
    const loading = aServer("y:1", { isLoading: true, isSyncing });
    return planRepairs(aView([primary, equal, loading], { wallMs: 1_000 }), primary).kind;
  };

  assert.deepEqual([planWith(false), planWith(true)], ["wait", "attach"]);
});
