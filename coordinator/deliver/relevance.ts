import type { EventType } from "../../common/events/catalogue.js";
import type { AppliedEntry } from "../replica/replica.js";
import { definitionOf } from "../state/commands.js";

const RENDERED: ReadonlySet<EventType> = new Set([
  "state",
  "nodes",
  "active",
  "overlay",
  "panic",
  "failover",
]);

/** Clusters whose rendering an applied entry may have changed. */
export function clustersTouched(applied: AppliedEntry): ReadonlySet<string> | "all" {
  const { command, events } = applied;
  const touched = command === null ? [] : definitionOf(command).touches(command);
  if (touched === "all") return "all";
  const clusters = new Set(touched);
  // Overlays also end by time, at whatever entry comes next.
  for (const event of events) {
    if (event.type === "config") return "all";
    if (RENDERED.has(event.type)) clusters.add(event.cluster);
  }
  return clusters;
}
