import { andList } from "../../../../common/text/name-list.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { ClusterLink } from "../../components/cluster-link.js";
import { ClockTime } from "../../components/time.js";
import type { FailoverJson, IncidentJson } from "../../live/model.js";
import { isRelated } from "./analysis.js";

const PHASE_LABELS: Readonly<Record<string, string>> = {
  opened: "Opened",
  worse: "Got worse",
  unacknowledged: "Escalated",
  acknowledged: "Acknowledged",
  over: "Resolved",
};

export type IncidentProps = { readonly incident: IncidentJson; readonly failovers: readonly FailoverJson[] };

/** An incident's description, clusters, acknowledgement, failovers and notifications. */
export function IncidentDetails({ incident, failovers }: IncidentProps) {
  const { id, text, clusters, news } = incident;
  const related = failovers.filter((failover) => isRelated(incident, failover)).toReversed();
  return (
    <div class="stack">
      <p>{text}</p>
      <dl class="facts">
        <dt>Clusters</dt>
        <dd class="tools">
          {clusters.map((cluster) => (
            <ClusterLink key={cluster} cluster={cluster} />
          ))}
        </dd>
        <Acknowledgement incident={incident} />
        {related.length > 0 && <dt>Failovers</dt>}
        {related.length > 0 && (
          <dd>
            {related.map((failover) => (
              <p key={failover.id}>{failover.text}</p>
            ))}
          </dd>
        )}
        <dt>Notifications</dt>
        <dd>
          {news.length === 0 && "None"}
          {news.map(({ at, phase, triggers }, position) => (
            <p key={position}>
              <span class="quiet">
                <ClockTime at={at} />
              </span>{" "}
              {PHASE_LABELS[phase] ?? phase}:{" "}
              {triggers.length === 0 ? "no notification sent" : `notified ${andList(triggers, Infinity)}`}
            </p>
          ))}
        </dd>
      </dl>
      <CliCommand text={duckctlCommand("incidents show", [id])} />
    </div>
  );
}

function Acknowledgement({ incident }: { readonly incident: IncidentJson }) {
  const { state, acknowledgedBy, acknowledgedUntil } = incident;
  if (acknowledgedBy === "" && state !== "open") return null;
  return (
    <>
      <dt>Acknowledged</dt>
      <dd>
        {acknowledgedBy === "" ? "No" : `By ${acknowledgedBy}`}
        {acknowledgedBy !== "" && state !== "over" && (
          <>, until {acknowledgedUntil === null ? "it is resolved" : <ClockTime at={acknowledgedUntil} />}</>
        )}
      </dd>
    </>
  );
}
