import type { UiSession } from "../live/model.js";

/** Whether to show controls that change this cluster. The coordinator enforces the permission itself. */
export function mayChange({ role, clusters }: UiSession, cluster: string): boolean {
  return (role === "operator" || role === "admin") && (clusters === null || clusters.includes(cluster));
}
