import type { NodeSymptom } from "../../common/model/node.js";
import { isConnectFailure } from "../../common/model/observation.js";
import type { CheckReason } from "../../common/model/observation.js";
import { isCounted } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";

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

/** What the checks of a node that is down show beyond timeouts. The `known` symptom stays until a failure refutes it. */
export function failureSymptom(
  evidence: readonly Evidence[],
  known: NodeSymptom | undefined,
): NodeSymptom | undefined {
  const current = evidence.filter((each) => isCounted(each) && !each.isOverdue);
  const failures = current
    .map(({ history }) => history.report.observation)
    .filter((each) => each.outcome === "failed");
  if (current.length > 0 && current.every(couldNotConnect)) return "unreachable";
  if (known === "erring" || failures.some(({ reason }) => !DOUBTFUL_REASONS.has(reason))) return "erring";
  return known === "unreachable" && failures.length === 0 ? known : undefined;
}

/** On the node's own host, a connection times out because the accept queue is full, which is an overload. */
function couldNotConnect({
  role,
  history: {
    report: { observation },
  },
}: Evidence): boolean {
  if (observation.outcome !== "failed") return false;
  return isConnectFailure(observation) && (observation.reason !== "timedOut" || role !== "local");
}
