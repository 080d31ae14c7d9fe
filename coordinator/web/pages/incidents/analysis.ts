/** Figures about incidents, and their relation to failovers. */
import type { FailoverJson, IncidentJson } from "../../live/model.js";

type Span = Pick<IncidentJson, "began" | "ended">;

export type IncidentSummary = {
  /** The incidents that overlap the period. */
  readonly count: number;
  /** The whole durations of the incidents that ended in the period. Null if none did. */
  readonly meanMs: number | null;
  readonly longestMs: number | null;
};

/** Summarizes the period from `fromMs` until now. */
export function summarize(incidents: readonly Span[], fromMs: number): IncidentSummary {
  const overlapping = incidents.filter(({ ended }) => ended === null || Date.parse(ended) >= fromMs);
  const durations = overlapping.flatMap((incident) => timeToResolveMs(incident) ?? []);
  const count = overlapping.length;
  if (durations.length === 0) return { count, meanMs: null, longestMs: null };
  const totalMs = durations.reduce((sum, ms) => sum + ms, 0);
  return { count, meanMs: totalMs / durations.length, longestMs: Math.max(...durations) };
}

/** Null while the failure persists. */
export function timeToResolveMs({ began, ended }: Span): number | null {
  return began === null || ended === null ? null : Date.parse(ended) - Date.parse(began);
}

/** Whether a failover changed the primary of one of the incident's clusters during the incident. */
export function isRelated(
  incident: Span & Pick<IncidentJson, "clusters">,
  failover: Pick<FailoverJson, "cluster" | "began" | "ended">,
): boolean {
  const isAfter = (start: string | null, end: string | null): boolean =>
    start !== null && end !== null && Date.parse(start) > Date.parse(end);
  return (
    incident.clusters.includes(failover.cluster) &&
    !isAfter(incident.began, failover.ended) &&
    !isAfter(failover.began, incident.ended)
  );
}
