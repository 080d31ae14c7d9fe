/** Classifies the failure of a node in a `failover: auto` cluster, where routing depends on more than its state. */
import type { NodeState, NodeSymptom } from "../../common/model/node.js";
import type { NodeRecord } from "../state/model.js";
import { isCounted, isUnanswered } from "./evidence.js";
import type { Evidence } from "./evidence.js";

/** @param desired The state and the run ID that the same decision commits. */
export function symptomOf(
  record: NodeRecord,
  { to, runId }: { readonly to: NodeState; readonly runId: string | undefined },
  evidence: readonly Evidence[],
): NodeSymptom | undefined {
  if (to === "healthy") return undefined;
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
