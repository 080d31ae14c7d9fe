import { existsSync } from "node:fs";
import { CLUSTER_TYPES } from "../../common/config/cluster-types.js";
import { backupRoot } from "../../common/config/files/state-dir.js";
import type { CoordinatorConfig } from "../../common/config/schema/coordinator.js";
import { memoizeByObject } from "../../common/memoize.js";
import { clusterFilter } from "../../coordinator/api/rpc/arguments.js";
import { failoverHistory } from "../../coordinator/api/views/failover.js";
import type { InboundMessage } from "../../coordinator/fleet/agent-link.js";
import type { CoordinatorCore, CoordinatorModule } from "../../coordinator/module.js";
import { anyCluster } from "../../coordinator/module.js";
import { addFailoverMetrics } from "./api/failover-metrics.js";
import type { RedisCoordinatorHooks } from "./coordinator-hooks.js";

const hasRedis = anyCluster(({ type }) => CLUSTER_TYPES[type].hasFailover);
/** A crash may have left a partial backup to delete. */
const hasBackups = memoizeByObject(({ dataDir }: CoordinatorConfig) => existsSync(backupRoot(dataDir)));
/** An agent may send these before this coordinator has the cluster, or after its removal. */
const MESSAGES: readonly InboundMessage["case"][] = ["leaseRequest", "fences", "switchoverRequest"];

/** Redis: failover, leases, backups, the readiness checklist and the Sentinel protocol. */
export const coordinatorRedisModule: CoordinatorModule<RedisCoordinatorHooks> = {
  name: "redis",
  isNeeded: (state, config) => config.sentinel !== null || hasRedis(state) || hasBackups(config),
  isNeededFor: (message) =>
    message.case === "hello" ? message.value.answersSentinel : MESSAGES.includes(message.case),
  load: async () => (await import("./coordinator-hooks.js")).coordinatorRedisHooks,
  methods: (core) => ({
    promoteNode: async (...call) => (await methodsOf(core)).promoteNode(...call),
    resyncNode: async (...call) => (await methodsOf(core)).resyncNode(...call),
    checkFailover: async (...call) => (await methodsOf(core)).checkFailover(...call),
    listFailovers: async ({ cluster }) => ({
      failovers: failoverHistory(core.api, clusterFilter(core.replica.state, cluster)),
    }),
  }),
  peerMethods: (core) => ({
    probeCluster: async (...call) => (await methodsOf(core)).probeCluster(...call),
    relayLease: async (...call) => (await methodsOf(core)).relayLease(...call),
  }),
  metrics: addFailoverMetrics,
};

async function methodsOf({ modules }: CoordinatorCore): Promise<RedisCoordinatorHooks["methods"]> {
  return (await modules.start(coordinatorRedisModule)).methods;
}
