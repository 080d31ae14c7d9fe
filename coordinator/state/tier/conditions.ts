import { certificateText } from "../../../common/display/certificate-text.js";
import { formatSpan } from "../../../common/text/duration.js";
import { expiryDay } from "../../../common/model/node-certificate.js";
import type { CertificateReport } from "../../../common/model/node-certificate.js";
import { timeWords } from "../../../common/text/time-format.js";
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult, ConditionRecord, NodeCertificateCondition } from "../model.js";
import type { State } from "../state.js";
import { createCertificateRuns } from "../triggers/triggers.js";

type NoteConditionCommand = {
  readonly type: "noteCondition";
  readonly condition: ConditionRecord;
  readonly isOver: boolean;
};

/** Told once when it begins, and once when it is over, whoever sees it and however often. */
export function noteCondition(
  context: ApplyContext,
  { condition, isOver }: NoteConditionCommand,
): CommandResult {
  const { conditions } = context.state;
  const key = conditionKey(condition);
  const known = conditions.get(key);
  if (isOver ? known === undefined : isTold(known, condition)) return ACCEPTED;
  if (isOver) conditions.delete(key);
  else conditions.set(key, condition);
  announce(context, isOver ? (known ?? condition) : condition, isOver);
  return ACCEPTED;
}

/** One thing is in one condition at a time. */
export function conditionKey(condition: ConditionRecord): string {
  if (condition.kind === "nodeCertificate") return nodeCertificateKey(condition.cluster, condition.endsAtMs);
  return condition.kind === "missing"
    ? `coordinator ${condition.coordinator}`
    : `certificate ${condition.certificate}`;
}

export function nodeCertificateKey(cluster: string, endsAtMs: number): string {
  return `node certificate ${cluster} ${expiryDay(endsAtMs)}`;
}

/** Another certificate may end soon, too. */
export function isTold(known: ConditionRecord | undefined, condition: ConditionRecord): boolean {
  if (known?.kind !== "ending" || condition.kind !== "ending") return known !== undefined;
  return known.endsAtMs === condition.endsAtMs;
}

/** Nobody waits for one that is no member any more. */
export function forgetConditionsOf({ conditions }: State, coordinator: string): void {
  for (const [key, condition] of conditions)
    if (condition.coordinator === coordinator) conditions.delete(key);
}

/** Nor for the certificate of an agent that is gone for good. */
export function forgetCertificateOf({ conditions }: State, agent: string): void {
  for (const [key, condition] of conditions)
    if (condition.kind === "ending" && condition.agent === agent) conditions.delete(key);
}

function announce(context: ApplyContext, condition: ConditionRecord, isOver: boolean): void {
  if (condition.kind === "nodeCertificate") return announceNodeCertificate(context, condition, isOver);
  const { atMs } = context;
  if (condition.kind === "missing") {
    const { coordinator, sinceMs, cause } = condition;
    const since = new Date(sinceMs).toISOString();
    const why = cause === "" ? "" : `: ${cause}`;
    context.emit(
      isOver
        ? {
            type: "coordinator.found",
            message: `Coordinator "${coordinator}" is available again after ${formatSpan(atMs - sinceMs)}`,
            data: { coordinator, since },
          }
        : {
            type: "coordinator.lost",
            message: `Coordinator "${coordinator}" has been unavailable since ${timeWords(sinceMs, atMs)}${why}`,
            data: { coordinator, since, cause },
          },
    );
    return;
  }
  const { certificate, endsAtMs } = condition;
  const when = endsAtMs > atMs ? `expires in ${formatSpan(endsAtMs - atMs)}` : "has expired";
  const data = { certificate, endsAt: new Date(endsAtMs).toISOString() };
  context.emit(
    isOver
      ? { type: "certificate.renewed", message: `The certificate of ${certificate} was renewed`, data }
      : { type: "certificate.ending", message: `The certificate of ${certificate} ${when}`, data },
  );
}

function announceNodeCertificate(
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
