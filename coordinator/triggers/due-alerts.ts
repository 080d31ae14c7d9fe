/** Derives from the replicated state what each Alertmanager should know, so that a new leader can continue. Pure. */
import type { AlertmanagerAction, ActionConfig } from "../../common/config/model.js";
import { ALERT_VALID_MS, alertOf, certificateAlert, incidentAlert } from "../../triggers/notices/alerts.js";
import type { Alert } from "../../triggers/notices/alerts.js";
import { noticeOf } from "../../triggers/notices/notice.js";
import { allows } from "../state/features.js";
import { currentIncidentReport, homeClusterOf, incidentTriggers } from "../state/triggers/incidents.js";
import type { StateView } from "../state/model.js";
import { eventAddrsOf } from "../state/triggers/new-run.js";
import { eventJson } from "./environment.js";
import { actionsOf, triggerOf } from "./run-attempts.js";

/** During an upgrade an older coordinator, which does not resend, may become the leader. Milliseconds. */
const VALID_WITHOUT_RESEND_MS = 86_400_000;
/** Alertmanager asks its clients to repeat a resolution for this long. Milliseconds. */
const RESOLVED_RESEND_MS = 300_000;

export type DueAlert = {
  readonly cluster: string;
  readonly trigger: string;
  readonly action: AlertmanagerAction;
  readonly alert: Alert;
};

export function dueAlerts(state: StateView, nowMs: number): readonly DueAlert[] {
  return [...incidentAlerts(state, nowMs), ...certificateAlerts(state, nowMs), ...eventAlerts(state, nowMs)];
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
        const about = { cluster: clusters[0].name, atMs: closedAtMs ?? nowMs };
        const alert = incidentAlert(currentIncidentReport(state, incident), about, action.labels);
        const isResent = closedAtMs !== null || allows(state, "resentAlerts");
        const end = isResent ? alert.end : { expiresInMs: VALID_WITHOUT_RESEND_MS };
        yield { cluster, trigger, action, alert: { ...alert, end } };
      }
    }
  }
}

/** An expiring certificate is a condition. Only the runs remember that one was resolved. */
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
  for (const run of state.runs.values()) {
    const { cluster, trigger, event } = run;
    if (event.certificate?.phase !== "resolved" || event.atMs + RESOLVED_RESEND_MS <= nowMs) continue;
    for (const action of actionsOf(run, triggerOf({ state }, run)).filter(isAlertmanager)) {
      const alert = certificateAlert(event.certificate, event.atMs, action.labels);
      yield { cluster, trigger, action, alert };
    }
  }
}

/** Failovers and other events have no end. Their alerts fire for a fixed time after they were delivered. */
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
    if (event.certificate !== undefined) continue;
    // A finished run does not keep its addresses. The current ones would replace the numbers in the summary of an older event.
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
