/** Explains this coordinator's verdict on a node to operators, and why the committed state differs from it. */
import type { Facts } from "../../common/model/observation.js";
import type { NodeEvaluation } from "./decider.js";
import { currentEvidence, nearestFirst } from "./evidence.js";
import type { Evidence } from "./evidence.js";
import { SILENCE_MS } from "./tally.js";

/** Why the committed state does not follow the verdict. Empty if they agree. */
export function describeHold({ record, verdict, tally, hold }: NodeEvaluation): string {
  if (tally.kind === "decided") {
    return tally.state === record.state ? "" : (hold ?? "the change is being committed");
  }
  if (tally.kind === "silent") {
    const isUnknown = record.state === "unknown";
    const suffix = isUnknown
      ? ""
      : `; ${hold ?? `the node becomes unknown after ${SILENCE_MS / 1_000} s without results`}`;
    return `${verdict.isInconclusive === true ? "" : `${tally.summary}: `}${verdict.rule}${suffix}`;
  }
  return verdict.state === "unknown" ? verdict.rule : tally.summary;
}

/** The node's metadata (`facts`) from all checks. If observers disagree, the one nearest to the node wins. */
export function factsOf(evidence: readonly Evidence[]): Facts {
  return Object.assign(
    {},
    ...[...nearestFirst(currentEvidence(evidence))].reverse().map((each) => each.history.facts),
  ) as Facts;
}

export function warningsOf(evidence: readonly Evidence[]): readonly string[] {
  const warnings = currentEvidence(evidence).flatMap(({ history }) => {
    const { observation } = history.report;
    return "warnings" in observation ? (observation.warnings ?? []) : [];
  });
  return [...new Set(warnings)];
}
