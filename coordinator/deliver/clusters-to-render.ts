import type { EventType } from "../../common/events/catalogue.js";
import type { AppliedEntry } from "../replica/replica.js";
import { definitionOf } from "../state/commands.js";

const RENDER_EVENTS: ReadonlySet<EventType> = new Set([
  "state",
  "nodes",
  "active",
  "overlay",
  "panic",
  "failover",
]);

/** Clusters whose rendering an applied entry may have changed. */
export function clustersToRender(applied: AppliedEntry): ReadonlySet<string> | "all" {
  const { command, events } = applied;
  const touched = command === null ? [] : definitionOf(command).touches(command);
  if (touched === "all") return "all";
  const clusters = new Set(touched);
  // Check the events too, because an override can expire at any entry.
  for (const event of events) {
    if (event.type === "config") return "all";
    if (RENDER_EVENTS.has(event.type)) clusters.add(event.cluster);
  }
  return clusters;
}
