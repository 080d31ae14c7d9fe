import assert from "node:assert/strict";
import { test } from "node:test";

import { systemClock } from "../../../common/async/clock.js";
import { runAdminCommand } from "./admin-commands.js";
import type { SentinelOperations } from "./admin-commands.js";
import { KnownClusters } from "./known-clusters.js";
import type { Instance } from "./known-clusters.js";

test("SENTINEL FAILOVER prefers the lowest replica-priority, and never promotes a replica with 0", async () => {
  const primary = { host: "primary", port: 1, isDown: false };
  const withoutInfo = { ...primary, host: "default" };
  const replicas = [replica("never", 0), replica("last", 200), withoutInfo, replica("first", 10)];
  const clusters = new KnownClusters(systemClock, [
    { name: "cache", epoch: 1, downAfterMs: 1_000, primary, replicas },
  ]);
  const view = { id: "c1", others: [], quorum: 1, usable: 1, clusters, nowMs: 0 };
  let offered: readonly string[] = [];
  const operations: SentinelOperations = {
    failOver: async (_cluster, candidates) => {
      offered = candidates.map(({ host }) => host);
      return "done";
    },
    recheck: () => undefined,
  };

  await runAdminCommand("sentinel|failover", ["cache"], { view, operations, from: "client:1" });

  assert.deepEqual(offered, ["first", "default", "last"]);
});

function replica(host: string, priority: number): Instance {
  const info = {
    runId: "",
    isPrimary: false,
    source: null,
    isLinkUp: true,
    priority,
    isAnnounced: true,
    announcedAs: null,
  };
  return { host, port: 1, isDown: false, info };
}
