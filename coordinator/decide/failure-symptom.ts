import type { NodeSymptom } from "../../common/model/node.js";
import { CONNECT_TIMED_OUT } from "../../common/model/observation.js";
import type { CheckReason, Observation } from "../../common/model/observation.js";
import { isCounted } from "./evidence.js";
import type { Evidence } from "./evidence.js";

/** An overload or a fault of the observer can cause these. */
const DOUBTFUL_REASONS: ReadonlySet<CheckReason> = new Set([
  "timedOut",
  "unreachable",
  "dns",
  "busy",
  "connectionLimit",
  "overloaded",
  "slow",
]);

/**
 * What the checks of a node that is down show beyond timeouts. A later timeout or a first pass refutes nothing, so the
 * `known` symptom stays until another one replaces it.
 */
export function failureSymptom(
  evidence: readonly Evidence[],
  known: NodeSymptom | undefined,
): NodeSymptom | undefined {
  const results = evidence
    .filter((each) => isCounted(each) && !each.isOverdue)
    .map(({ history }) => history.report.observation);
  if (results.length > 0 && results.every(couldNotConnect)) return "unreachable";
  if (results.some((each) => each.outcome === "failed" && !DOUBTFUL_REASONS.has(each.reason)))
    return "erring";
  return known === "unreachable" || known === "erring" ? known : undefined;
}

function couldNotConnect(observation: Observation): boolean {
  if (observation.outcome !== "failed") return false;
  const { reason, detail } = observation;
  return reason === "refused" || reason === "unreachable" || detail === CONNECT_TIMED_OUT;
}
