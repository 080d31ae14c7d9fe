import assert from "node:assert/strict";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { silentLogger } from "../../../../common/logging/logger.js";
import { nodeKey } from "../../../../common/model/node.js";
import { atEnd, temporaryFolder } from "../../../../test/support/at-end.js";
import { aBackupOrder } from "../../../../test/support/backup-order.js";
import { VirtualClock } from "../../../../test/support/virtual-clock.js";
import type { StateView } from "../../../../coordinator/state/model.js";
import type { RedisFleetListener } from "../redis-fleet.js";
import { BackupDispatcher } from "./backups.js";

/** Where a backup runs after `elapsedMs`. Its agent is known only from the committed state. */
async function hostAfter(
  t: TestContext,
  elapsedMs: number,
  delivery: "sent" | "disconnected" | "unsupported",
  level = 19,
): Promise<string> {
  const [order, clock] = [aBackupOrder("a:1"), new VirtualClock()];
  const agents = new Map([["a1", { id: "a1", guards: [nodeKey(order.node)] }]]);
  // Without the cluster's configuration, the coordinator starts no process.
  const state = {
    featureLevel: { level },
    agents,
    config: { value: { clusters: {} } },
  } as unknown as StateView;
  let listener: RedisFleetListener = {};
  const dispatcher = new BackupDispatcher({
    coordinatorId: "c1",
    dataDir: await temporaryFolder(t),
    replica: { state },
    clock,
    logger: silentLogger,
    fleet: {
      localAgentOf: () => null,
      listen: (added) => ((listener = added), () => undefined),
      backUp: (_agent, { id }) => {
        listener.onBackupReport?.("other", { id, state: { phase: "unneeded", bytes: 0 } });
        return delivery;
      },
    },
  });
  atEnd(t, () => dispatcher.close());
  let host = "";
  dispatcher
    .saveDataset({
      ...order,
      signal: t.signal,
      onProgress: (_progress, { agent, coordinator }) => (host = agent ?? coordinator),
    })
    .then(
      () => (host = "ended by another agent's report"),
      () => undefined,
    );
  await clock.advance(elapsedMs);
  await clock.settle();
  return host;
}

test("a backup stays with its agent, also while the agent reconnects", async (t) => {
  assert.equal(await hostAfter(t, 60_000, "sent"), "a1");
  assert.equal(await hostAfter(t, 5_000, "disconnected"), "a1");
});

test("the coordinator takes over from an old or lost agent, and beside older coordinators", async (t) => {
  assert.equal(await hostAfter(t, 0, "unsupported"), "c1");
  assert.equal(await hostAfter(t, 15_000, "disconnected"), "c1");
  assert.equal(await hostAfter(t, 0, "sent", 18), "c1");
});
