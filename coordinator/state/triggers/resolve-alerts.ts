/**
 * Resolves each sent alert whose cause has ended, unless a run is already doing so. None is if the cluster, trigger or
 * receiver has changed since the alert was sent, or if a backup was restored.
 */
import { groupBy } from "../../../common/group-by.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import { lostAgentsReport } from "../agents/lost-agents.js";
import type { ApplyContext } from "../context.js";
import type { RunRecord, StateView } from "../model.js";
import { heldStateOf } from "../state.js";
import { nodeCertificateKey } from "../tier/conditions.js";
import { currentIncidentReport, openIncidents } from "./incidents.js";
import type { SentAlert, TriggerEventData } from "./model.js";
import { newEvent, newRun, runIds } from "./new-run.js";
import { alertReceivers, sentAlertKey } from "./sent-alerts.js";
import { alertSubject, isResolution } from "./subject.js";

export function resolveEndedAlerts(context: ApplyContext): void {
  const { state, atMs } = context;
  let runsBySubject: ReadonlyMap<string | null, readonly RunRecord[]> | undefined;
  for (const [key, alert] of state.sentAlerts) {
    if (state.runs.open.has(alert.event.page?.run ?? "")) continue;
    const resolution = resolutionOf(state, alert);
    if (resolution === null) continue;
    runsBySubject ??= groupBy([...state.runs.open.values()], ({ event }) => alertSubject(event));
    if (runsBySubject.get(alertSubject(alert.event))?.some((run) => mustFinishFirst(state, run, key)))
      continue;
    const event = { ...newEvent(context, alert.event), ...resolution };
    const run = newRun({ id: runIds(context)(), trigger: alert.trigger }, event, atMs);
    state.runs.set(run.id, { ...run, receiver: alert.receiver });
  }
}

function mustFinishFirst(state: StateView, run: RunRecord, key: string): boolean {
  const { event, outcome, host } = run;
  // An attempt in progress may still use a former configuration, and would reopen the alert.
  if (outcome === "started" && host === undefined && !isResolution(event)) return true;
  return alertReceivers(state, run).some((receiver) => sentAlertKey({ event, receiver }) === key);
}

/** The report that resolves an alert. Null while its cause lasts, which after a restore may be under a new identity. */
function resolutionOf(
  state: StateView,
  { event: { incident, certificate, agents, page, type, cluster, node }, agentIds = [] }: SentAlert,
): Pick<TriggerEventData, "incident" | "certificate" | "agents" | "page"> | null {
  if (page !== undefined) {
    const lasts =
      type === "state" && node !== null ? isUnhealthy(state, node) : hasIncident(state, [{ name: cluster }]);
    return lasts ? null : { page };
  }
  if (incident !== undefined) {
    const record = state.incidents.get(incident.id);
    if (record?.openedAtMs === incident.sinceMs)
      return record.closedAtMs === null ? null : { incident: currentIncidentReport(state, record) };
    const lasts = hasIncident(state, incident.clusters);
    return lasts ? null : { incident: { ...incident, phase: "over", untilMs: state.atMs } };
  }
  if (certificate !== undefined) {
    const lasts = state.conditions.has(nodeCertificateKey(certificate.cluster, certificate.endsAtMs));
    return lasts ? null : { certificate: { ...certificate, phase: "resolved" } };
  }
  if (agents === undefined) return null;
  const { reportedMs } = agents;
  const lasts = [...state.conditions.values()].some(
    (each) =>
      each.kind === "lostAgents" &&
      (each.reportedMs === reportedMs || each.agents.some((id) => agentIds.includes(id))),
  );
  const ended = { kind: "lostAgents", coordinator: "", reportedMs, agents: [] } as const;
  return lasts ? null : { agents: lostAgentsReport(state, ended, agentIds) };
}

function hasIncident(state: StateView, affected: readonly { readonly name: string }[]): boolean {
  const names = new Set(affected.map(({ name }) => name));
  return openIncidents(state).some(({ clusters }) => clusters.some(({ name }) => names.has(name)));
}

function isUnhealthy({ nodes }: StateView, node: NodeRef): boolean {
  const record = nodes.get(nodeKey(node));
  return record?.overlay === null && heldStateOf(record) !== "healthy";
}
