import { CLUSTER_TYPES, hasInfoCheck, plansFailover } from "../../common/config/cluster-types.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { REDIS_RULES } from "./redis/redis-rules.js";
import type { ClusterRules } from "./rules.js";
import { DEFAULT_VERDICT_RULES } from "./verdict-rules.js";

/** For nodes that are independent of each other, and are identified by their address. */
const PLAIN_RULES: ClusterRules = {
  screenEvidence: (_state, _node, evidence) => evidence,
  verdictRules: () => DEFAULT_VERDICT_RULES,
  expectedRunId: () => undefined,
  objectionToRole: () => null,
  requiredIp: () => undefined,
  symptomOf: () => undefined,
  readVerdict: () => null,
  completeAssignment: (_state, _record, scheduled) => scheduled,
  hasSharedAssignments: () => false,
};

/** The rules belong to the core, because they must apply from the first evaluation, before any module has loaded. */
export function rulesOf(cluster: ClusterConfig | undefined): ClusterRules {
  if (cluster === undefined) return PLAIN_RULES;
  // A cluster of another type may have a Redis check, and a stored configuration is not validated again.
  const isRedis =
    hasInfoCheck(cluster) || plansFailover(cluster.failover) || CLUSTER_TYPES[cluster.type].hasFailover;
  return isRedis ? REDIS_RULES : PLAIN_RULES;
}
