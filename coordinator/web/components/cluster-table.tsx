import { countListedNodes } from "../../../common/display/node-counts.js";
import { Availability, periodTitle, StatusBars } from "../charts/status-bars.js";
import { gridOf, valuesOf } from "../charts/series.js";
import { Sparkline } from "../charts/sparkline.js";
import { useClusterCharts, useClusterSummaries } from "../live/history.js";
import type { ClusterJson } from "../live/model.js";
import { nodesOf } from "../live/store.js";
import { pathTo } from "../route.js";
import { latencyText, timeSpan } from "../text/time.js";
import { Badge } from "./badge.js";
import type { Tone } from "./badge.js";
import { naturalOrder, Table, useTableView } from "./table.js";
import type { TableColumn } from "./table.js";

/** Worst first. */
const CLUSTER_STATUSES: readonly { readonly tone: Tone; readonly label: string }[] = [
  { tone: "down", label: "Unavailable" },
  { tone: "degraded", label: "Degraded" },
  { tone: "unknown", label: "Unknown" },
  { tone: "maintenance", label: "Maintenance" },
  { tone: "healthy", label: "Healthy" },
];

function severityRank({ status }: ClusterJson): number {
  return CLUSTER_STATUSES.findIndex(({ tone }) => tone === status);
}

export function ClusterBadge({ cluster }: { readonly cluster: ClusterJson }) {
  const { tone, label } = CLUSTER_STATUSES[severityRank(cluster)] ?? { tone: "unknown", label: "Unknown" };
  return <Badge tone={tone}>{label}</Badge>;
}

function HealthyCount({ cluster }: { readonly cluster: string }) {
  const { healthy, nodes, setAside } = countListedNodes(nodesOf(cluster).map(({ value }) => value));
  return (
    <>
      {healthy} / {nodes}
      {setAside > 0 && <span class="quiet"> +{setAside} set aside</span>}
    </>
  );
}

type ClusterTableProps = {
  readonly clusters: readonly ClusterJson[];
  /** Shows the number of outages and the mean time to recovery, in place of the primary. */
  readonly hasOutages?: boolean;
  readonly empty: string;
};

/** Clusters with their status, availability and latency, worst first. */
export function ClusterTable({ clusters, hasOutages = false, empty }: ClusterTableProps) {
  const summaries = useClusterSummaries();
  const uptime = summaries.uptime.data;
  const uptimes = new Map(uptime?.clusters.map((each) => [each.cluster, each]));
  const latencies = new Map(summaries.measurements.data?.clusters.map((each) => [each.cluster, each]));
  const outageColumns: TableColumn<ClusterJson>[] = [
    {
      title: "Outages",
      kind: "number",
      sortBy: ({ name }) => uptimes.get(name)?.incidents ?? null,
      cell: ({ name }) => uptimes.get(name)?.incidents,
    },
    {
      title: "Mean recovery",
      kind: "number",
      sortBy: ({ name }) => uptimes.get(name)?.mttrMs ?? null,
      cell: ({ name }) => {
        const ms = uptimes.get(name)?.mttrMs;
        return ms == null ? null : timeSpan(ms);
      },
    },
  ];
  const primaryColumns: TableColumn<ClusterJson>[] = clusters.some(({ primary }) => primary !== "")
    ? [{ title: "Primary", cell: ({ primary }) => primary || null }]
    : [];
  const columns: TableColumn<ClusterJson>[] = [
    {
      title: "Name",
      sortBy: ({ name }) => name,
      cell: ({ name }) => <a href={pathTo({ cluster: name })}>{name}</a>,
    },
    { title: "Status", sortBy: severityRank, cell: (cluster) => <ClusterBadge cluster={cluster} /> },
    { title: "Type", sortBy: ({ type }) => type, cell: ({ type }) => type },
    { title: "Healthy", cell: ({ name }) => <HealthyCount cluster={name} /> },
    ...(hasOutages ? [] : primaryColumns),
    {
      title: periodTitle(),
      kind: "chart",
      cell: ({ name }) => {
        const range = charts.uptime.data;
        return <StatusBars uptime={range?.clusters.find(({ cluster }) => cluster === name)} range={range} />;
      },
    },
    {
      title: "Availability",
      kind: "number",
      sortBy: ({ name }) => uptimes.get(name)?.percent ?? null,
      cell: ({ name }) => uptime !== null && <Availability uptime={uptimes.get(name)} />,
    },
    ...(hasOutages ? outageColumns : []),
    {
      title: "Check latency p50",
      sortBy: ({ name }) => latencies.get(name)?.latencyP50Ms ?? null,
      cell: ({ name }) => {
        const measurements = charts.measurements.data;
        if (measurements === null) return null;
        const { points = [] } = measurements.clusters.find(({ cluster }) => cluster === name) ?? {};
        const latencyP50Ms = latencies.get(name)?.latencyP50Ms ?? null;
        const grid = gridOf(measurements);
        return (
          <span class="with-sparkline">
            <Sparkline
              label="Check latency p50"
              grid={grid}
              values={valuesOf(points, "latencyP50Ms", grid)}
              format={latencyText}
            />
            {latencyP50Ms === null ? "no data" : latencyText(latencyP50Ms)}
          </span>
        );
      },
    },
  ];
  const rows = clusters.toSorted(
    (left, right) => severityRank(left) - severityRank(right) || naturalOrder.compare(left.name, right.name),
  );
  const view = useTableView(rows, columns);
  const charts = useClusterCharts(view.rows.map(({ name }) => name));
  const problem = summaries.problem || charts.problem;
  return (
    <>
      {problem !== "" && <p class="load-problem">{problem}</p>}
      <Table label="Clusters" view={view} columns={columns} keyOf={({ name }) => name} empty={empty} />
    </>
  );
}
