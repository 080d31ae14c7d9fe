import { hasInfoCheck } from "../../../common/config/cluster-types.js";
import type { NodeSymptom } from "../../../common/model/node.js";
import { isCounted, isUnanswered } from "../../evidence/evidence.js";
import type { Evidence } from "../../evidence/evidence.js";
import { allows } from "../../state/features.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig } from "../../state/state.js";
import type { Outcome, RuleState } from "../rules.js";

/** Classifies the failure of a Redis node, where routing depends on more than its state. */
export function symptomOf(
  state: RuleState,
  record: NodeRecord,
  { to, runId }: Outcome,
  evidence: readonly Evidence[],
): NodeSymptom | undefined {
  if (to === "healthy" || !hasSymptoms(state, record)) return undefined;
  if (to === "unknown") return record.symptom;
  const isSameProcess = runId === record.runId;
  if (to === "down") {
    const wasForeign = record.symptom === "foreign" && isSameProcess;
    return wasForeign || evidence.some(({ isForeign }) => isForeign) ? "foreign" : undefined;
  }
  // Both other symptoms keep traffic on a node, so they apply only to a process that served until now.
  const symptom = record.role === "primary" ? "silent" : "unlinked";
  if (!isSameProcess || (record.heldState !== "healthy" && record.symptom !== symptom)) return undefined;
  const problems = evidence.filter(
    (each) => isCounted(each) && each.history.report.observation.outcome !== "passed",
  );
  if (symptom === "silent") return problems.every(isStalled) ? symptom : undefined;
  const isUnlinked = record.symptom === symptom || problems.some(hasLostLink);
  return isUnlinked && problems.every((each) => hasLostLink(each) || isStalled(each)) ? symptom : undefined;
}

function hasSymptoms(state: RuleState, record: NodeRecord): boolean {
  const cluster = clusterConfig(state, record.cluster);
  return cluster?.failover === "auto"
    ? allows(state, "verifiedRouting")
    : record.role === "replica" && hasInfoCheck(cluster) && allows(state, "readObjections");
}

function isStalled({ history }: Evidence): boolean {
  return history.busySinceMs !== null || isUnanswered(history.report.observation);
}

/** A check with `max_lag` asks for a bound on staleness, which a replica without a primary cannot keep. */
function hasLostLink({ check, history: { report, facts } }: Evidence): boolean {
  return (
    report.observation.outcome === "degraded" &&
    report.observation.reason === "staleReplica" &&
    facts["master_link_status"] === "down" &&
    check.options["max_lag"] === undefined
  );
}
