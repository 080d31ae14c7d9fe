import { useComputed } from "@preact/signals";

import { parseDuration } from "../../../../common/text/duration.js";
import { andList } from "../../../../common/text/name-list.js";
import { counted } from "../../../../common/text/plural.js";
import { AcknowledgeButton } from "../../actions/acknowledge.js";
import { periodTitle } from "../../charts/status-bars.js";
import { Card, Figure } from "../../components/card.js";
import { Disclosure } from "../../components/disclosure.js";
import { SelectFilter, TextFilter, ClusterFilter } from "../../components/filters.js";
import { IncidentBadge, IncidentDuration } from "../../components/incident.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import { Page } from "../../layout/page.js";
import { incidents, currentIncidents } from "../../live/incidents.js";
import type { FailoverJson, IncidentJson } from "../../live/model.js";
import { effectsIndex, nowMs } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";
import { period, queryParameter } from "../../router.js";
import { timeSpan } from "../../text/time.js";
import { timeToResolveMs, isRelated, summarize } from "./analysis.js";
import { IncidentDetails } from "./details.js";
import type { IncidentProps } from "./details.js";

const STATES = [
  ["", "All states"],
  ["open", "Open"],
  ["settling", "Recovered"],
  ["over", "Resolved"],
] as const;

/** The open incidents, figures for the period, and all retained incidents. */
export function IncidentsPage() {
  const { data, problem } = incidents.value;
  const loaded = useApi<readonly FailoverJson[]>("failovers", { on: [effectsIndex.value] });
  const failovers = loaded.data?.filter(({ isPrediction }) => !isPrediction) ?? [];
  const open = currentIncidents.value;
  const summary = open.length === 0 ? "No open incidents." : `${counted(open.length, "open incident")}.`;
  return (
    <Page title="Incidents" summary={data === null ? "" : summary} hasPeriod>
      {open.map((incident) => (
        <OpenIncident key={incident.id} incident={incident} failovers={failovers} />
      ))}
      {data !== null && <Figures all={data} />}
      <Card
        title="All incidents"
        problem={problem || loaded.problem}
        aside={
          <>
            <ClusterFilter />
            <SelectFilter parameter="state" label="State" options={STATES} />
            <TextFilter parameter="filter" label="Filter incidents" />
          </>
        }
      >
        {data !== null && <IncidentTable all={data} failovers={failovers} />}
        {data === null && problem === "" && <p class="empty">Loading …</p>}
      </Card>
    </Page>
  );
}

function OpenIncident({ incident, failovers }: IncidentProps) {
  return (
    <div class={incident.acknowledgedBy === "" ? "open-incident down" : "open-incident degraded"}>
      <Card
        title={
          <>
            {incident.title}{" "}
            <span class="quiet">
              incident {incident.id}, open for <IncidentDuration incident={incident} />
            </span>
          </>
        }
        aside={
          <>
            <IncidentBadge incident={incident} />
            <AcknowledgeButton incident={incident} />
          </>
        }
      >
        <IncidentDetails incident={incident} failovers={failovers} />
      </Card>
    </div>
  );
}

function Figures({ all }: { readonly all: readonly IncidentJson[] }) {
  const minute = useComputed(() => Math.floor(nowMs.value / 60_000)).value;
  const { count, meanMs, longestMs } = summarize(all, minute * 60_000 - parseDuration(period.value));
  const open = currentIncidents.value;
  const unacknowledged = open.filter(({ acknowledgedBy }) => acknowledgedBy === "").length;
  const during = periodTitle().toLowerCase();
  const duration = (ms: number | null) =>
    ms === null ? { value: "–", note: `none resolved, ${during}` } : { value: timeSpan(ms), note: during };
  return (
    <div class="figures">
      <Figure label="Open now" value={open.length} note={`${unacknowledged} not acknowledged`} />
      <Figure label="Incidents" value={count} note={during} />
      <Figure label="Mean time to resolve" {...duration(meanMs)} />
      <Figure label="Longest time to resolve" {...duration(longestMs)} />
    </div>
  );
}

function IncidentTable({
  all,
  failovers,
}: Pick<IncidentProps, "failovers"> & { readonly all: readonly IncidentJson[] }) {
  const [cluster, state] = [queryParameter("cluster"), queryParameter("state")];
  const filter = queryParameter("filter").trim().toLowerCase();
  const rows = all.filter(
    (each) =>
      (cluster === "" || each.clusters.includes(cluster)) &&
      (state === "" || each.state === state) &&
      [each.id, each.title, each.text, each.acknowledgedBy].join(" ").toLowerCase().includes(filter),
  );
  const columns: TableColumn<IncidentJson>[] = [
    { title: "Started", sortBy: ({ began }) => began, cell: ({ began }) => <ClockTime at={began} /> },
    { title: "State", cell: (incident) => <IncidentBadge incident={incident} /> },
    {
      title: "Incident",
      kind: "text",
      cell: (incident) => (
        <Disclosure summary={incident.title}>
          <IncidentDetails incident={incident} failovers={failovers} />
        </Disclosure>
      ),
    },
    {
      title: "Failovers",
      kind: "number",
      cell: (incident) => failovers.filter((failover) => isRelated(incident, failover)).length || null,
    },
    {
      title: "Notified",
      cell: ({ news }) => andList([...new Set(news.flatMap(({ triggers }) => triggers))], 3) || "none",
    },
    {
      title: "Duration",
      kind: "number",
      sortBy: (incident) => timeToResolveMs(incident) ?? nowMs.peek() - Date.parse(incident.began ?? ""),
      cell: (incident) => <IncidentDuration incident={incident} />,
    },
  ];
  const empty = all.length === 0 ? "No incidents have been recorded." : "No matching incidents.";
  return (
    <div class="expandable">
      <DataTable label="Incidents" rows={rows} columns={columns} keyOf={({ id }) => id} empty={empty} />
    </div>
  );
}
