/** Explains this coordinator's verdict on a node to operators, and why the committed state differs from it. */
import type { Facts } from "../../common/model/observation.js";
import { describeProblem, streakText } from "./check-verdict.js";
import type { NodeEvaluation } from "./decider.js";
import { currentEvidence, isCurrentReport, isUnanswered, nearestFirst } from "../evidence/evidence.js";
import type { Evidence } from "../evidence/evidence.js";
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

/** Why a node is down or degraded now. The committed cause is that of its last change, and remains if nothing newer is known. */
export function presentCause({ record, verdict, votes, evidence }: NodeEvaluation): string {
  // An exit counts until a check passes, but a new process may already reply with an error.
  const current = nearestFirst(evidence.filter(isCurrentReport));
  const isReplying = current.every(
    ({ history: { report } }) => !report.hasProcessExited && !isUnanswered(report.observation),
  );
  const [reply = ""] = current.map(describeProblem).filter((text) => text !== "");
  if (verdict.isConclusive && record.isStopped !== true && isReplying && reply !== "") return reply;
  const withCause = votes.filter(({ cause }) => cause !== "");
  const vote = withCause.find(({ verdict }) => verdict === record.state) ?? withCause[0];
  if (vote !== undefined) return vote.cause;
  const recovering = current.find(
    ({ status, history }) => status === "settling" && history.report.observation.outcome === "passed",
  );
  return recovering === undefined
    ? record.cause
    : `${recovering.check.id}: recovering, ${streakText(recovering)}`;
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
