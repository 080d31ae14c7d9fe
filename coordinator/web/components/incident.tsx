import type { IncidentJson } from "../live/model.js";
import { timeSpan } from "../text/time.js";
import { Badge } from "./badge.js";
import { Age } from "./time.js";

export function IncidentBadge({ incident: { state, acknowledgedBy } }: { readonly incident: IncidentJson }) {
  if (state === "over") return <Badge tone="unknown">Resolved</Badge>;
  if (state === "settling") return <Badge tone="healthy">Recovered</Badge>;
  if (acknowledgedBy === "") return <Badge tone="down">Open</Badge>;
  return <Badge tone="degraded">Acknowledged</Badge>;
}

export function IncidentDuration({ incident: { began, ended } }: { readonly incident: IncidentJson }) {
  if (ended === null || began === null) return <Age since={began} />;
  return <>{timeSpan(Date.parse(ended) - Date.parse(began))}</>;
}
