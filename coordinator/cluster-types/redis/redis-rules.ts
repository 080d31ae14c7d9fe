/** The rules of Redis clusters. Most apply only with `failover: auto`, where a verdict can start a failover. */
import { plansFailover } from "../../../common/config/cluster-types.js";
import { failoverInProgress } from "../../state/failover/failover-records.js";
import { primaryPatienceMs } from "../../state/failover/patience.js";
import { isObserved, primaryRecord } from "../../state/failover/primary.js";
import { allows } from "../../state/features.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig, knownAgentOf } from "../../state/state.js";
import type { ClusterRules, NodeInCluster, RuleState } from "../rules.js";
import { DEFAULT_VERDICT_RULES } from "../verdict-rules.js";
import { fencingPolicyOf } from "./fencing-policy.js";
import { agentReportedIp, expectedRunId, verifyProcess, withoutStaleLookups } from "./process-identity.js";
import { readVerdictOf } from "./read-verdict.js";
import { objectionToRole } from "./role-objection.js";
import { symptomOf } from "./symptoms.js";

export const REDIS_RULES: ClusterRules = {
  screenEvidence(state, node, evidence) {
    if (!hasIdentity(state, node)) return evidence;
    const current =
      node.cluster.failoverPolicy?.connectBy === "ip" ? withoutStaleLookups(evidence) : evidence;
    return verifyProcess(state, current, node.record);
  },
  verdictRules: (state, node) => ({
    // Failover takes a conclusive failure for an exit and skips fencing, but one firewall rule can refuse all other hosts.
    needsLocalProof: hasFailoverAgent(state, node),
    patienceMs: node.cluster.failover === "auto" ? patienceMsOf(state, node.record) : 0,
    busyTimeoutMs: (node.cluster.failoverPolicy ?? DEFAULT_VERDICT_RULES).busyTimeoutMs,
  }),
  expectedRunId: (state, node, evidence) =>
    hasIdentity(state, node) ? expectedRunId(state, evidence, node.record) : undefined,
  objectionToRole,
  requiredIp: (state, { cluster }, evidence) =>
    clusterConfig(state, cluster)?.failoverPolicy?.connectBy === "ip" ? agentReportedIp(evidence) : undefined,
  symptomOf,
  readVerdict: readVerdictOf,
  completeAssignment(state, record, scheduled) {
    const guard = fencingPolicyOf(state, record);
    if (guard === null) return scheduled;
    return isObserved(state, record.cluster)
      ? { ...scheduled, observedGuard: guard }
      : { ...scheduled, guard };
  },
  // Each fencing policy lists all other nodes of its cluster.
  hasSharedAssignments: (state, cluster) => plansFailover(clusterConfig(state, cluster)?.failover),
};

/** Whether the node is in a `failover: auto` cluster and has an agent, even one that is disconnected or has exited. */
function hasFailoverAgent(state: RuleState, { record, cluster, agent }: NodeInCluster): boolean {
  if (cluster.failover !== "auto") return false;
  return (agent ?? record.declaredBy ?? knownAgentOf(state, record)) !== undefined;
}

function hasIdentity(state: RuleState, node: NodeInCluster): boolean {
  return hasFailoverAgent(state, node) && allows(state, "verifiedRouting");
}

/** No other node can take the primary's traffic before a failover, so removing it earlier only closes connections. */
function patienceMsOf(state: RuleState, { cluster, addr, heldState }: NodeRecord): number {
  if (heldState === "down" || heldState === "unknown" || primaryRecord(state, cluster)?.to !== addr) return 0;
  const change = failoverInProgress(state, cluster);
  const isBeingReplaced = change?.from === null && change.to !== addr;
  return isBeingReplaced ? 0 : primaryPatienceMs(state, cluster);
}
