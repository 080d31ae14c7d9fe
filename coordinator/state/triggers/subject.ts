/** Identifies the lasting state that an event describes. Of several events with one subject, the newest is the truth. */
import type { TriggerEventData } from "./model.js";

/** Null for an event that reports a moment, such as a transition or a failover. */
export function eventSubject(event: TriggerEventData): string | null {
  const alert = alertSubject(event);
  if (alert !== null) return alert;
  const { type } = event.replaced ?? event;
  if (type === "active" || type === "nodes") return "lists";
  return type === "primary" ? "primary" : null;
}

/** Null unless the event opens, updates or resolves an alert. It includes a time, because IDs repeat after a restore. */
export function alertSubject({ incident, certificate, agents, page }: TriggerEventData): string | null {
  if (page !== undefined) return `page ${page.run} ${page.atMs}`;
  if (incident !== undefined) return `incident ${incident.id} ${incident.sinceMs}`;
  if (certificate !== undefined)
    return `certificate ${certificate.cluster} ${certificate.endsAtMs} ${certificate.sinceMs}`;
  return agents === undefined ? null : `agents ${agents.reportedMs}`;
}

/** A command for an open incident may be a repair, which must not be done twice. */
export function isRepeatable(event: TriggerEventData): boolean {
  return event.type !== "incident" || isResolution(event);
}

export function isResolution({ incident, certificate, agents, page }: TriggerEventData): boolean {
  return page !== undefined || incident?.phase === "over" || (certificate ?? agents)?.phase === "resolved";
}
