/** Derives the Alertmanager alerts to resend from the replicated state, so that a new leader can continue. Pure. */
import type { ActionConfig } from "../../common/config/schema/triggers/action.js";
import type { AlertmanagerAction } from "../../common/config/schema/triggers/notify.js";
import {
  ALERT_VALID_MS,
  alertOf,
  certificateAlert,
  incidentAlert,
  lostAgentsAlert,
} from "../../common/triggers/notices/alerts.js";
import type { Alert } from "../../common/triggers/notices/alerts.js";
import { noticeOf } from "../../common/triggers/notices/notice.js";
import { lostAgentReceivers, lostAgentsReport } from "../state/agents/lost-agents.js";
import { allows } from "../state/features.js";
import { currentIncidentReport, homeClusterOf, incidentTriggers } from "../state/triggers/incidents.js";
import type { StateView } from "../state/model.js";
import { eventAddrsOf } from "../state/triggers/new-run.js";
import { eventJson } from "./environment.js";
import { actionsOf, triggerOf } from "../state/triggers/run-config.js";

/** An alert's lifetime during an upgrade, when an older coordinator that does not resend may become the leader. */
const VALID_WITHOUT_RESEND_MS = 86_400_000;
/** Alertmanager expects its clients to repeat a resolved alert for this long. */
const RESOLVED_RESEND_MS = 300_000;

export type DueAlert = {
  readonly cluster: string;
  readonly trigger: string;
  readonly action: AlertmanagerAction;
  readonly alert: Alert;
};

export function dueAlerts(state: StateView, nowMs: number): readonly DueAlert[] {
  return [
    ...incidentAlerts(state, nowMs),
    ...certificateAlerts(state, nowMs),
    ...agentAlerts(state, nowMs),
    ...resolvedAlerts(state, nowMs),
    ...eventAlerts(state, nowMs),
  ];
}

function* incidentAlerts(state: StateView, nowMs: number): Iterable<DueAlert> {
  for (const incident of state.incidents.values()) {
    const { closedAtMs, news, clusters } = incident;
    if (closedAtMs !== null && closedAtMs + RESOLVED_RESEND_MS <= nowMs) continue;
    if (news.every(({ phase }) => phase === "over")) continue;
    const cluster = homeClusterOf(state, incident);
    for (const { id: trigger, escalateAfterMs, actions } of incidentTriggers(state, cluster)) {
      if (escalateAfterMs !== undefined && !news.some(({ triggers }) => triggers.includes(trigger))) continue;
      for (const action of actions.filter(isAlertmanager)) {
        const subject = { cluster: clusters[0].name, atMs: closedAtMs ?? nowMs };
        const alert = incidentAlert(currentIncidentReport(state, incident), subject, action.labels);
        const isResent = closedAtMs !== null || allows(state, "resentAlerts");
        const end = isResent ? alert.end : { expiresInMs: VALID_WITHOUT_RESEND_MS };
        yield { cluster, trigger, action, alert: { ...alert, end } };
      }
    }
  }
}

function* certificateAlerts(state: StateView, nowMs: number): Iterable<DueAlert> {
  for (const condition of state.conditions.values()) {
    if (condition.kind !== "nodeCertificate") continue;
    const { cluster } = condition;
    for (const { id: trigger, escalateAfterMs, actions } of incidentTriggers(state, cluster)) {
      if (escalateAfterMs !== undefined) continue;
      for (const action of actions.filter(isAlertmanager)) {
        const alert = certificateAlert({ ...condition, phase: "expiring" }, nowMs, action.labels);
        yield { cluster, trigger, action, alert };
      }
    }
  }
}

function* agentAlerts(state: StateView, nowMs: number): Iterable<DueAlert> {
  for (const condition of state.conditions.values()) {
    if (condition.kind !== "lostAgents") continue;
    const report = lostAgentsReport(state, condition);
    for (const { cluster, trigger, receiver: action } of lostAgentReceivers(state))
      if (isAlertmanager(action))
        yield { cluster, trigger, action, alert: lostAgentsAlert(report, nowMs, action.labels) };
  }
}

/** A resolved alert for certificates or agents has left `state.conditions`, and exists only in its runs. */
function* resolvedAlerts(state: StateView, nowMs: number): Iterable<DueAlert> {
  for (const run of state.runs.values()) {
    const { cluster, trigger, event } = run;
    if ((event.certificate ?? event.agents)?.phase !== "resolved") continue;
    if (event.atMs + RESOLVED_RESEND_MS <= nowMs) continue;
    for (const action of actionsOf(run, triggerOf({ state }, run)).filter(isAlertmanager))
      yield { cluster, trigger, action, alert: alertOf(noticeOf(eventJson(run)), action.labels, nowMs) };
  }
}

/** Alerts for failovers and other events that are never resolved. They fire for a fixed time after delivery. */
function* eventAlerts(state: StateView, nowMs: number): Iterable<DueAlert> {
  // An older coordinator may have sent the event with other labels.
  if (!allows(state, "resentAlerts")) return;
  const newestIndex = new Map<string, number>();
  for (const { cluster, trigger, event } of state.runs.values()) {
    const key = `${cluster}/${trigger}`;
    newestIndex.set(key, Math.max(event.index, newestIndex.get(key) ?? 0));
  }
  for (const run of state.runs.values()) {
    const { cluster, trigger, event, outcome, finishedAtMs } = run;
    const expiresInMs = (finishedAtMs ?? -Infinity) + ALERT_VALID_MS - nowMs;
    if (outcome !== "succeeded" || expiresInMs <= 0 || event.incident !== undefined) continue;
    if (event.certificate !== undefined || event.agents !== undefined) continue;
    // A finished run drops its node addresses, so the current ones are used. Their counts are right only for the newest
    // event.
    const hasCounts = event.type === "active" || event.type === "nodes";
    if (hasCounts && event.index !== newestIndex.get(`${cluster}/${trigger}`)) continue;
    for (const action of actionsOf(run, triggerOf({ state }, run)).filter(isAlertmanager)) {
      const notice = noticeOf(eventJson({ ...run, event: { ...event, ...eventAddrsOf(state, cluster) } }));
      const alert = { ...alertOf(notice, action.labels, nowMs), end: { expiresInMs } };
      yield { cluster, trigger, action, alert };
    }
  }
}

function isAlertmanager(action: ActionConfig): action is AlertmanagerAction {
  return action.type === "notify" && action.via === "alertmanager";
}
