import type { TimeByStatusJson } from "../live/model.js";

/** The statuses of a bar, in the order of the legend, with the field that holds each one's time. */
export const BAR_STATUSES = [
  { tone: "healthy", label: "healthy", field: "healthyMs" },
  { tone: "degraded", label: "degraded", field: "degradedMs" },
  { tone: "down", label: "unavailable", field: "downMs" },
  { tone: "maintenance", label: "maintenance", field: "maintenanceMs" },
  { tone: "unknown", label: "no data", field: "noDataMs" },
] as const;

/** The worst status of a bar's time, however short it was. "partial" is healthy time with a gap in the data. */
export function barStatusOf(time: TimeByStatusJson): (typeof BAR_STATUSES)[number]["tone"] | "partial" {
  if (time.downMs > 0) return "down";
  if (time.degradedMs > 0) return "degraded";
  if (time.maintenanceMs > 0) return "maintenance";
  if (time.healthyMs === 0) return "unknown";
  return time.noDataMs > 0 ? "partial" : "healthy";
}
