/** Tracks ongoing problems: unavailable coordinators (`missing`), lost agents and expiring certificates (`ending`). */
import { certificateText } from "../../../common/display/certificate-text.js";
import { formatSpan } from "../../../common/text/duration.js";
import { expiryDay } from "../../../common/model/node-certificate.js";
import type { CertificateReport } from "../../../common/model/node-certificate.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { lostAgentsReport } from "../agents/lost-agents.js";
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { CommandResult, StateView } from "../model.js";
import type {
  ConditionRecord,
  KubernetesCondition,
  NodeCertificateCondition,
  SharedErrorsCondition,
} from "./model.js";
import { proxyFailuresKey } from "../proxies/proxy-failures.js";
import type { State } from "../state.js";
import { createCertificateRuns, createLostAgentRuns } from "../triggers/create-runs.js";
import { emitSharedErrorsEvent } from "../nodes/request-failures.js";

type NoteConditionCommand = {
  readonly type: "noteCondition";
  readonly condition: ConditionRecord;
  /** The condition is resolved. */
  readonly isOver: boolean;
};

/** Emits one event when a condition begins and one when it is resolved, however often it is reported. */
export function noteCondition(
  context: ApplyContext,
  { condition, isOver }: NoteConditionCommand,
): CommandResult {
  const { conditions } = context.state;
  const key = conditionKey(condition);
  const stored = conditions.get(key);
  // The expiry has had its event, so a new cause emits none.
  if (!isOver && hasNewCause(context.state, stored, condition)) conditions.set(key, condition);
  if (isOver ? stored === undefined : isReported(stored, condition)) return ACCEPTED;
  if (isOver) conditions.delete(key);
  else conditions.set(key, condition);
  if (condition.kind === "proxyFailures") context.touch(condition.cluster);
  if (condition.kind === "lostAgents") {
    const before = stored?.kind === "lostAgents" ? stored.agents : [];
    createLostAgentRuns(context, lostAgentsReport(context.state, condition, before));
  }
  emitConditionEvent(context, isOver ? (stored ?? condition) : condition, isOver);
  return ACCEPTED;
}

/** Identifies the subject of a condition. A subject has at most one condition at a time. */
export function conditionKey(condition: ConditionRecord): string {
  if (condition.kind === "kubernetes") return `kubernetes ${condition.cluster} ${condition.object}`;
  if (condition.kind === "proxyFailures") return proxyFailuresKey(condition.cluster);
  if (condition.kind === "lostAgents") return `agents ${condition.reportedMs}`;
  if (condition.kind === "nodeCertificate") return nodeCertificateKey(condition.cluster, condition.endsAtMs);
  if (condition.kind === "sharedErrors") return `requests ${condition.cluster}`;
  return condition.kind === "missing"
    ? `coordinator ${condition.coordinator}`
    : `certificate ${condition.certificate}`;
}

export function kubernetesConditions({ conditions }: Pick<StateView, "conditions">): KubernetesCondition[] {
  return [...conditions.values()].filter((condition) => condition.kind === "kubernetes");
}

export function sharedErrorsConditions({
  conditions,
}: Pick<StateView, "conditions">): SharedErrorsCondition[] {
  return [...conditions.values()].filter((condition) => condition.kind === "sharedErrors");
}

export function nodeCertificateKey(cluster: string, endsAtMs: number): string {
  return `node certificate ${cluster} ${expiryDay(endsAtMs)}`;
}

/** Whether a condition is already reported. A replacement certificate that also expires soon is a new condition. */
export function isReported(stored: ConditionRecord | undefined, condition: ConditionRecord): boolean {
  if (condition.kind === "proxyFailures") return false;
  if (stored?.kind === "lostAgents" && condition.kind === "lostAgents")
    return stored.agents.length <= condition.agents.length;
  if (stored?.kind === "kubernetes" && condition.kind === "kubernetes")
    return stored.message === condition.message && stored.consequence === condition.consequence;
  if (stored?.kind !== "ending" || condition.kind !== "ending") return stored !== undefined;
  return stored.endsAtMs === condition.endsAtMs;
}

/** Whether the renewal of a certificate that is already reported now fails for another reason. */
export function hasNewCause(
  state: Pick<StateView, "featureLevel">,
  stored: ConditionRecord | undefined,
  condition: ConditionRecord,
): boolean {
  if (stored?.kind !== "ending" || condition.kind !== "ending") return false;
  return stored.renewalProblem !== condition.renewalProblem && allows(state, "currentRenewalProblems");
}

/** Drops the conditions of a removed coordinator, without an event. */
export function forgetConditionsOf({ conditions }: State, coordinator: string): void {
  for (const [key, condition] of conditions)
    if (condition.coordinator === coordinator) conditions.delete(key);
}

export function forgetCertificateOf({ conditions }: State, agent: string): void {
  for (const [key, condition] of conditions)
    if (condition.kind === "ending" && condition.agent === agent) conditions.delete(key);
}

function emitConditionEvent(context: ApplyContext, condition: ConditionRecord, isOver: boolean): void {
  if (condition.kind === "kubernetes" || condition.kind === "proxyFailures") return;
  // Each agent has its own events.
  if (condition.kind === "lostAgents") return;
  if (condition.kind === "nodeCertificate") return emitNodeCertificateEvent(context, condition, isOver);
  if (condition.kind === "sharedErrors") return emitSharedErrorsEvent(context, condition, isOver);
  const { atMs } = context;
  if (condition.kind === "missing") {
    const { coordinator, sinceMs, cause } = condition;
    const since = new Date(sinceMs).toISOString();
    const suffix = cause === "" ? "" : `: ${cause}`;
    context.emit(
      isOver
        ? {
            type: "coordinator.found",
            message: `Coordinator "${coordinator}" is available again after ${formatSpan(atMs - sinceMs)}`,
            data: { coordinator, since },
          }
        : {
            type: "coordinator.lost",
            message: `Coordinator "${coordinator}" has been unavailable since ${formatUtcTime(sinceMs, atMs)}${suffix}`,
            data: { coordinator, since, cause },
          },
    );
    return;
  }
  const { certificate, endsAtMs, renewalProblem } = condition;
  const when = endsAtMs > atMs ? `expires in ${formatSpan(endsAtMs - atMs)}` : "has expired";
  const data = { certificate, endsAt: new Date(endsAtMs).toISOString() };
  context.emit(
    isOver
      ? { type: "certificate.renewed", message: `The certificate of ${certificate} was renewed`, data }
      : {
          type: "certificate.ending",
          message: `The certificate of ${certificate} ${when}${renewalNote(renewalProblem)}`,
          data,
        },
  );
}

/** Ends a message about a certificate's expiry. */
export function renewalNote(problem: string | null | undefined): string {
  return problem ? `, and its automatic renewal fails: ${problem}` : "";
}

function emitNodeCertificateEvent(
  context: ApplyContext,
  condition: NodeCertificateCondition,
  isOver: boolean,
): void {
  const { cluster, endsAtMs, sinceMs, addrs, nodes } = condition;
  const phase = isOver ? "resolved" : "expiring";
  const report: CertificateReport = { phase, cluster, endsAtMs, sinceMs, addrs, nodes };
  context.emit({
    type: isOver ? "node_certificate.resolved" : "node_certificate.expiring",
    cluster,
    message: certificateText(report).text.slice(0, -1),
    data: { addrs: [...addrs], nodes, endsAt: new Date(endsAtMs).toISOString() },
  });
  createCertificateRuns(context, report);
}
