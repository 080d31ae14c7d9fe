/** Records which receivers may have an open alert, from the start of its first message until its resolution is sent. */
import type { ActionConfig } from "../../../common/config/schema/triggers/action.js";
import type { RunRecord, StateView } from "../model.js";
import { stableJson } from "../state.js";
import type { State } from "../state.js";
import type { SentAlert } from "./model.js";
import { actionsOf, triggerOf } from "./run-config.js";
import { alertSubject, isResolution } from "./subject.js";

/** The settings that determine who gets a message. With another timeout or password, a receiver is still the same. */
const DESTINATION_KEYS = new Set([
  "via",
  "url",
  "url_file",
  "routing_key",
  "routing_key_file",
  "labels",
  "to",
]);

/** Every log entry computes the keys of all waiting resolutions. Not part of the replicated state. */
const destinations = new WeakMap<ActionConfig, string>();

export function sentAlertKey({ event, receiver }: Pick<SentAlert, "event" | "receiver">): string {
  if (!destinations.has(receiver)) {
    const settings = Object.entries(receiver).filter(([key]) => DESTINATION_KEYS.has(key));
    destinations.set(receiver, stableJson(Object.fromEntries(settings)));
  }
  return `${alertSubject(event)} ${destinations.get(receiver)}`;
}

/** Call it when an attempt starts, because a message can arrive even if the attempt fails. */
export function recordSentAlerts(state: State, run: RunRecord): void {
  if (isResolution(run.event)) return;
  for (const receiver of alertReceivers(state, run)) {
    const event = { ...run.event, activeAddrs: [], allAddrs: [] };
    const condition = [...state.conditions.values()]
      .filter((each) => each.kind === "lostAgents")
      .find(({ reportedMs }) => reportedMs === event.agents?.reportedMs);
    const alert = { trigger: run.trigger, receiver, event, ...(condition && { agentIds: condition.agents }) };
    state.sentAlerts.set(sentAlertKey(alert), alert);
  }
}

/** Records the PagerDuty alerts of a trigger on node events. They never expire, and no later event refers to them. */
export function recordPages(state: State, run: RunRecord, actionCount: number): void {
  const { id, trigger, event: sent } = run;
  if (alertSubject(sent) !== null || (sent.failover ?? sent.fence) !== undefined) return;
  for (const receiver of actionsOf(run, triggerOf({ state }, run)).slice(0, actionCount)) {
    if (receiver.type !== "notify" || receiver.via !== "pagerduty") continue;
    const event = { ...sent, activeAddrs: [], allAddrs: [], page: { run: id, atMs: sent.atMs } };
    state.sentAlerts.set(sentAlertKey({ event, receiver }), { trigger, receiver, event });
  }
}

/** Forgets the alerts whose resolution the first `actionCount` actions of a finished run have sent or given up. */
export function forgetResolvedAlerts(state: State, run: RunRecord, actionCount: number): void {
  if (!isResolution(run.event)) return;
  for (const receiver of alertReceivers(state, run, actionCount))
    state.sentAlerts.delete(sentAlertKey({ event: run.event, receiver }));
}

/** The receivers to which a run on the leader sends a message about an alert. */
export function alertReceivers(
  state: StateView,
  run: RunRecord,
  actionCount = Infinity,
): readonly ActionConfig[] {
  if (run.host !== undefined || alertSubject(run.event) === null) return [];
  return actionsOf(run, triggerOf({ state }, run))
    .slice(0, actionCount)
    .filter(({ type }) => type === "notify" || type === "webhook");
}
