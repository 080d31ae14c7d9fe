import type { Event } from "../live/model.js";

/** The kinds of events, by the part of their type before the dot. */
export const EVENT_KINDS: Readonly<Record<string, string>> = {
  state: "Node state",
  active: "Rotation",
  nodes: "Nodes",
  overlay: "Override",
  spares: "Spares",
  pool: "Pool",
  panic: "Panic mode",
  incident: "Incident",
  failover: "Failover",
  config: "Configuration",
  delivery: "Load balancer",
  run: "Trigger",
  agent: "Agent",
  rollout: "Rollout",
  leader: "Leader",
  majority: "Quorum",
  coordinator: "Coordinator",
  certificate: "Certificate",
  access: "Access token",
  token: "Join token",
};

/** A short name for an event: "Node down", "Failover". */
export function eventLabel({ type, data }: Event): string {
  if (type === "state") return `Node ${String(data["to"])}`;
  const [kind = type] = type.split(".");
  return EVENT_KINDS[kind] ?? kind;
}

/** An event's message, with the cluster and node that it concerns. */
export function eventText({ data: { cluster = "", addr = "", message } }: Event): string {
  const subject = [cluster, addr].filter((name) => !message.includes(name)).join(" ");
  return subject === "" ? message : `${subject}: ${message}`;
}
