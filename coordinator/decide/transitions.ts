/** Derives from the votes on a node what its committed record should be, and the transition that commits it. */
import { hasInfoCheck, mayReportRoles } from "../../common/config/cluster-types.js";
import type { Transition } from "../../common/model/decision.js";
import type { NodeRole, NodeState, NodeSymptom } from "../../common/model/node.js";
import { failoverInProgress } from "../state/failover/failover-records.js";
import { isForeignNode, primaryRecord } from "../state/failover/primary.js";
import { allows } from "../state/features.js";
import type { NodeRecord } from "../state/model.js";
import { clusterConfig, clusterNodes } from "../state/state.js";
import type { NodeStateChange } from "./decision-queue.js";
import { chooseNodeIp, currentEvidence, isCounted, isUnanswered, nearestFirst, roleOf } from "./evidence.js";
import type { Evidence } from "./evidence.js";
import type { EvaluatedNode } from "./node-evaluator.js";
import { agentReportedIp } from "./roles/process-identity.js";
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
  const objection = objectionToRole(state, record, { role: reported.role, runId: reportedRunId }, evidence);
  const { role, standby } = objection === null ? reported : { role: null, standby: objection };
  const updatesIp = (to === "healthy" || to === "degraded") && allows(state, "resolvedIps");
  const cluster = clusterConfig(state, record.cluster);
  const agentIp = cluster?.failoverPolicy?.connectBy === "ip" ? agentReportedIp(evidence) : undefined;
  const ip = agentIp ?? (updatesIp ? chooseNodeIp(evidence, record.ip) : record.ip);
  const runId = to === "unknown" ? record.runId : reportedRunId;
  const hasSymptoms =
    cluster?.failover === "auto"
      ? allows(state, "verifiedRouting")
      : record.role === "replica" && hasInfoCheck(cluster) && allows(state, "readObjections");
  const isRanked = (to === "down" || to === "unknown") && !isConclusive && allows(state, "rankedRotation");
  const symptom =
    (hasSymptoms ? symptomOf(record, { to, runId }, evidence) : undefined) ??
    (isRanked ? failureSymptom(to === "down" ? evidence : [], record.symptom) : undefined);
  // Nothing would update this role. A decision that was in flight while its check was removed may have committed it.
  if (cluster !== undefined && !mayReportRoles(cluster) && allows(state, "checkedRoles"))
    return { to, isConclusive, role: null, standby, ip, runId, symptom };
  // A Redis server keeps its last known role.
  return { to, isConclusive, role: role ?? record.role, standby, ip, runId, symptom };
}

/**
 * Why a node that has not joined its cluster gets no role. Clients would write to a second primary. A second address of a
 * member may be a proxy that follows the primary, and as a replica it would get an agent that fences whatever it reaches.
 */
function objectionToRole(
  state: DeciderContext["state"],
  record: NodeRecord,
  { role, runId }: { readonly role: NodeRole | null; readonly runId: string | undefined },
  evidence: readonly Evidence[],
): string | null {
  if (role === null || record.role !== null || !isForeignNode(state, record)) return null;
  if (role === "primary") return "it reports the primary role but is not the cluster's primary";
  // A probe can supply the role before the node's agent has reported.
  const seen =
    runId ??
    nearestFirst(currentEvidence(evidence)).find(({ history }) => history.process !== undefined)?.history
      .process?.runId;
  const member = clusterNodes(state, record.cluster).find(
    (other) => seen !== undefined && other.runId === seen && !isForeignNode(state, other),
  );
  return member === undefined ? null : `it is the same Redis server as ${member.addr}`;
}

/**
 * Whether a change to a node that has just been promoted rests on reports or votes from before, which are late under load.
 * They describe a detached replica, so the change would take the new primary from its clients.
 */
export function predatesPromotion(
  state: DeciderContext["state"],
  { cluster, addr }: NodeRecord,
  change: NodeStateChange,
  { evidence, verdict }: EvaluatedNode,
  { promotedAtMs }: { readonly promotedAtMs: number },
): boolean {
  if (change.isConclusive || (change.to === "healthy" && change.role === "primary")) return false;
  // The decision could be committed after the end of the failover.
  if (failoverInProgress(state, cluster)?.to === addr) return true;
  if (primaryRecord(state, cluster)?.to !== addr) return false;
  const [nearest] = nearestFirst(evidence.filter(({ isOverdue }) => !isOverdue));
  const isReportOld = nearest !== undefined && nearest.history.report.takenAtMs < promotedAtMs;
  return isReportOld || (verdict.state === "healthy" && roleOf(evidence).role === "primary");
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

/**
 * Classifies the failure of a Redis node, where routing depends on more than its state.
 * @param desired The state and the run ID that the same decision commits.
 */
function symptomOf(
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
