import type { IncidentJson } from "../live/model.js";
import { timeSpan } from "../text/time.js";
import { Badge } from "./badge.js";
import { Age } from "./time.js";

export function IncidentBadge({ incident: { state, acknowledgedBy } }: { readonly incident: IncidentJson }) {
  if (state === "over") return <Badge tone="unknown">Resolved</Badge>;
  if (state === "settling") return <Badge tone="healthy">Recovered</Badge>;
  return acknowledgedBy === "" ? (
    <Badge tone="down">Open</Badge>
  ) : (
    <Badge tone="degraded">Acknowledged</Badge>
  );
}

export function IncidentDuration({ incident: { began, ended } }: { readonly incident: IncidentJson }) {
  return ended === null || began === null ? (
    <Age since={began} />
  ) : (
    <>{timeSpan(Date.parse(ended) - Date.parse(began))}</>
  );
}
