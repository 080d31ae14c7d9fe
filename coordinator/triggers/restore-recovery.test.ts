import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { silentLogger } from "../../common/logging/logger.js";
import { EMPTY_OUTCOME } from "../../common/triggers/actions/action.js";
import { temporaryFolder } from "../../test/support/at-end.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { pagerOf, TriggerTier } from "../../test/support/trigger-tier.js";
import { until } from "../../test/support/until.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { encodeCommand } from "../state/codec.js";
import type { Command } from "../state/commands.js";
import { captureSnapshot } from "../state/machine.js";
import { markRestored, startRestoreRecovery } from "./restore-recovery.js";

const [A, B] = ["10.0.0.1:80", "10.0.0.2:80"] as const;

test("after a restore, lists are current and alerts that the backup lacks are resolved", async (t) => {
  const runOn = { kind: "agents", labels: {}, commands: [{ name: "write", retries: 0 }] } as const;
  const triggers = [
    { ...triggerOf("list", ["active"]), runOn },
    { ...triggerOf("pager", ["incident"]), actions: [pagerOf("k")] },
  ];
  const tier = new TriggerTier(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B)], triggers }));
  const { machine } = tier;
  const [clock, dataDir] = [new VirtualClock(), await temporaryFolder(t)];
  const propose = async (command: Command) =>
    machine.apply({
      index: machine.view.index + 1,
      term: 2,
      payload: encodeCommand({ atMs: tier.atMs, by: "test", command }),
    });
  const runUntil = async (isDone: () => boolean): Promise<void> => {
    const stop = startRestoreRecovery({
      replica: { state: machine.view, propose },
      dataDir,
      owner: "",
      clock,
      logger: silentLogger,
    });
    await until(() => clock.advance(10_000).then(isDone), "the file");
    stop();
  };
  tier.connect("a1");
  const inProgress = tier.start();
  const backup = captureSnapshot(machine.view);
  inProgress.end(EMPTY_OUTCOME);
  tier.judge("web", "down", [B]);
  tier.work(60_000);
  await runUntil(() => existsSync(join(dataDir, "open-alerts.json")));
  assert.equal(tier.pages.size, 1);

  await machine.load(backup);
  await markRestored(dataDir);
  writeFileSync(join(dataDir, "open-alerts.json"), "[null");
  await markRestored(dataDir);
  await runUntil(() => !existsSync(join(dataDir, "restored.json")));
  tier.work(5_000);

  assert.deepEqual(tier.delivered.findLast(({ type }) => type === "active")?.activeAddrs, [A, B]);
  assert.equal(tier.pages.size, 0);
});
