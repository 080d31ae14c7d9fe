/** Derives from the votes on a node what its committed record should be, and the transition that commits it. */
import { mayReportRoles } from "../../common/config/cluster-types.js";
import type { Transition } from "../../common/model/decision.js";
import type { NodeState } from "../../common/model/node.js";
import { roleOf } from "../cluster-types/reported-role.js";
import { rulesOf } from "../cluster-types/rules-of.js";
import { allows } from "../state/features.js";
import type { NodeRecord } from "../state/model.js";
import { clusterConfig } from "../state/state.js";
import type { NodeStateChange } from "./decision-queue.js";
import { chooseNodeIp, isCounted } from "../evidence/evidence.js";
import type { EvaluatedNode } from "./node-evaluator.js";
import { SILENCE_MS } from "./tally.js";
import type { Tally } from "./tally.js";
import type { DeciderContext, MemberVote } from "./context.js";
import { failureSymptom } from "./failure-symptom.js";
import { isErrorResponse } from "../../common/model/observation.js";

/** The state that the votes call for, else the committed one. `silentMs`: time since a majority had evidence. */
export function desiredState(record: NodeRecord, tally: Tally, silentMs: number): NodeState {
  if (tally.kind === "decided") return tally.state;
  return tally.kind === "silent" && silentMs >= SILENCE_MS ? "unknown" : record.state;
}

/** The desired record: state, reported role and IP address, and whether a failure is conclusive (for panic mode). */
export function desiredChange(
  state: DeciderContext["state"],
  record: NodeRecord,
  to: NodeState,
  votes: readonly MemberVote[],
  { evidence, verdict, runId: reportedRunId }: EvaluatedNode,
): NodeStateChange {
  const cluster = clusterConfig(state, record.cluster);
  const rules = rulesOf(cluster);
  // A server that restarts under a wrong check stays down, but panic mode may use it again. Its role would be outdated.
  const isRunningAgain = (): boolean =>
    record.role === null &&
    evidence.some((each) => isCounted(each) && isErrorResponse(each.history.report.observation));
  const isConclusive =
    isConclusivelyDown(to, votes) ||
    (to === "down" && to === record.state && record.isConclusive && !isRunningAgain());
  // What the service reports about itself is incomplete until every check has passed on this coordinator.
  const isComplete = to === "healthy" && verdict.state === "healthy" && allows(state, "rotation");
  const reported = isComplete ? roleOf(evidence) : record;
  const objection = rules.objectionToRole(
    state,
    record,
    { role: reported.role, runId: reportedRunId },
    evidence,
  );
  const { role, standby } = objection === null ? reported : { role: null, standby: objection };
  const updatesIp = (to === "healthy" || to === "degraded") && allows(state, "resolvedIps");
  const ip =
    rules.requiredIp(state, record, evidence) ?? (updatesIp ? chooseNodeIp(evidence, record.ip) : record.ip);
  const runId = to === "unknown" ? record.runId : reportedRunId;
  const isRanked = (to === "down" || to === "unknown") && !isConclusive && allows(state, "rankedRotation");
  const symptom =
    rules.symptomOf(state, record, { to, runId }, evidence) ??
    (isRanked ? failureSymptom(to === "down" ? evidence : [], record.symptom) : undefined);
  // Nothing would update this role. A decision that was in flight while its check was removed may have committed it.
  if (cluster !== undefined && !mayReportRoles(cluster) && allows(state, "checkedRoles"))
    return { to, isConclusive, role: null, standby, ip, runId, symptom };
  // A node that reports no role keeps its last known one.
  return { to, isConclusive, role: role ?? record.role, standby, ip, runId, symptom };
}

export function isConclusivelyDown(to: NodeState, votes: readonly MemberVote[]): boolean {
  return to === "down" && votes.some((vote) => vote.isConclusive);
}

export function committedOf(record: NodeRecord): NodeStateChange {
  const { state, isConclusive, role, standby, ip, runId, symptom, readObjection } = record;
  return { to: state, isConclusive, role, standby, ip, runId, symptom, readObjection };
}

export function transitionOf(
  record: NodeRecord,
  change: NodeStateChange,
  votes: readonly MemberVote[],
): Transition {
  const { to, isConclusive, role, standby, ip, runId, symptom, readObjection } = change;
  const agreeing = votes.find((vote) => vote.verdict === to) ?? votes[0];
  const cause = agreeing === undefined ? "" : agreeing.cause === "" ? agreeing.ballot.rule : agreeing.cause;
  return {
    node: { cluster: record.cluster, addr: record.addr },
    epoch: record.epoch,
    from: record.state,
    to,
    cause: to === "unknown" ? "too few coordinators have recent check results" : cause,
    isConclusive,
    ...(role === null && record.role === null ? {} : { role }),
    standby,
    ...(ip === undefined ? {} : { ip }),
    ...(runId === undefined ? {} : { runId }),
    ...(symptom === undefined ? {} : { symptom }),
    ...(readObjection === undefined ? {} : { readObjection }),
    ballots: votes.map((vote) => vote.ballot),
  };
}
