import type { Tone } from "../components/badge.js";
import type { Event } from "../live/model.js";
import { stateTone } from "./node-label.js";

/** The kinds of events, by the part of their type before the dot. */
export const EVENT_KINDS: Readonly<Record<string, string>> = {
  state: "Node state",
  active: "Rotation",
  nodes: "Nodes",
  overlay: "Override",
  spares: "Spares",
  pool: "Pool",
  requests: "Client requests",
  panic: "Panic mode",
  incident: "Incident",
  failover: "Failover",
  fence: "Fencing",
  config: "Configuration",
  delivery: "Load balancer",
  run: "Trigger",
  agent: "Agent",
  restart: "Rolling restart",
  rollout: "Rollout",
  leader: "Leader",
  majority: "Quorum",
  coordinator: "Coordinator",
  certificate: "Certificate",
  node_certificate: "Node certificate",
  access: "Access token",
  token: "Join token",
};

/** A short name for an event: "Node down", "Failover". */
export function eventLabel({ type, data }: Event): string {
  if (type === "state") return `Node ${String(data["to"])}`;
  const [kind = type] = type.split(".");
  return EVENT_KINDS[kind] ?? kind;
}

const TYPE_TONES: Readonly<Record<string, Tone>> = {
  overlay: "maintenance",
  "agent.drained": "maintenance",
  "agent.lost": "down",
  "coordinator.lost": "down",
  "delivery.failed": "down",
  "delivery.late": "degraded",
  "certificate.ending": "degraded",
  "node_certificate.expiring": "degraded",
  "failover.started": "degraded",
  failover: "degraded",
  "fence.ended": "healthy",
};

/** The colour that makes failures and recoveries stand out in a list. Other events are neutral. */
export function eventTone({ type, data }: Event): Tone {
  if (type === "state") return stateTone(String(data["to"]));
  if (type === "fence.started") return data["isPrimary"] === true ? "down" : "degraded";
  if (type === "requests") return data["phase"] === "resolved" ? "healthy" : "degraded";
  if (type === "panic") return data["isPanic"] === true ? "down" : "healthy";
  if (type !== "incident") return TYPE_TONES[type] ?? "unknown";
  return data["phase"] === "over" ? "healthy" : data["phase"] === "acknowledged" ? "degraded" : "down";
}

/** An event's message, with the cluster and node that it concerns. */
export function eventText({ data: { cluster = "", addr = "", message } }: Event): string {
  const subject = [cluster, addr].filter((name) => !message.includes(name)).join(" ");
  return subject === "" ? message : `${subject}: ${message}`;
}

/** For a page that also shows the details of recent failovers. The event of a backup repeats all of them. */
export function briefEventText(event: Event): string {
  const { cluster = "", backup } = event.data;
  const addr = (backup as { readonly addr?: string } | undefined)?.addr;
  return addr === undefined ? eventText(event) : `${cluster}: the dataset of ${addr} was backed up`;
}
