import { useComputed } from "@preact/signals";
import { useEffect, useMemo, useState } from "preact/hooks";

import { formatCause } from "../../../../common/display/cause-text.js";
import { formatRole } from "../../../../common/display/role-text.js";
import { AddNodeButton } from "../../actions/add-node.js";
import { NodeRowActions } from "../../actions/node-actions.js";
import { StartRestartButton } from "../../actions/restart.js";
import { lagText } from "../../charts/measurement-cards.js";
import { Availability, periodTitle, StatusBars } from "../../charts/status-bars.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { SelectFilter, TextFilter } from "../../components/filters.js";
import { NodeBadge } from "../../components/node-badge.js";
import { naturalOrder, Table, useTableView } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { useUptime } from "../../live/history.js";
import type { MeasurementsResponseJson, NodeJson, UptimeResponseJson } from "../../live/model.js";
import { clusterOf, nodesOf, status } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { pathTo } from "../../route.js";
import { period, queryParameter } from "../../router.js";
import { latencyText } from "../../text/time.js";
import { filterNodes, isUnhealthy, severityRank, STATE_FILTERS, trafficOf } from "./node-rows.js";
import type { ReplicationFacts } from "./replication-facts.js";

const AVAILABILITY = "Availability";
const LATENCY = "Latency p50";
const VISIBLE_REFRESH_MS = 10_000;
const ALL_REFRESH_MS = 60_000;

type NodeTableProps = { readonly cluster: string; readonly replication?: ReplicationFacts };

/** A cluster's nodes, worst first. History is loaded only for the visible rows, unless the table is sorted by it. */
export function NodeTable({ cluster, replication }: NodeTableProps) {
  // Sorting by address is the expensive part, so it is repeated only when nodes are added or removed.
  const byAddress = useComputed(() =>
    nodesOf(cluster).toSorted((left, right) => naturalOrder.compare(left.peek().addr, right.peek().addr)),
  );
  const all = useComputed(() => byAddress.value.map(({ value }) => value)).value;
  const [text, state] = [queryParameter("filter"), queryParameter("state")];
  const rows = useMemo(() => filterNodes(all, text, state), [all, text, state]);
  const stateOptions = useMemo(
    () =>
      STATE_FILTERS.map(
        ({ value, label, matches }) => [value, `${label} (${all.filter(matches).length})`] as const,
      ),
    [all],
  );
  const [sortTitle, setSortTitle] = useState("");
  const { sortKeys, problem: sortProblem } = useSortKeys(cluster, sortTitle);
  const view = useTableView(rows, sortKeys);
  useEffect(() => setSortTitle(view.sorting?.title ?? ""), [view.sorting]);
  const visible = replication === undefined ? view.rows : view.rows.map(replication.refreshed);
  const { columns, problem } = useColumns({ cluster, replication, visible });
  const tools = (
    <>
      <TextFilter parameter="filter" label="Filter nodes" />
      <SelectFilter parameter="state" label="State" options={stateOptions} />
      <AddNodeButton cluster={cluster} />
      <StartRestartButton cluster={cluster} />
    </>
  );
  return (
    <Card title="Nodes" aside={tools} problem={problem || sortProblem}>
      <div class="node-table">
        <Table
          label="Nodes"
          view={{ ...view, rows: visible }}
          columns={columns.map((column) => ({
            ...column,
            ...sortKeys.find(({ title }) => title === column.title),
          }))}
          keyOf={({ addr }) => addr}
          empty={all.length === 0 ? "This cluster has no nodes." : "No matching nodes."}
        />
      </div>
      <CliCommand text={duckctlCommand("nodes list", [cluster])} />
    </Card>
  );
}

/** How each column sorts. The availability or latency of all nodes is loaded while the table is sorted by it. */
function useSortKeys(cluster: string, sortTitle: string) {
  const query = { cluster, since: period.value, withNodes: true };
  const uptime = useApi<UptimeResponseJson>(sortTitle === AVAILABILITY ? apiPath("uptime", query) : null, {
    everyMs: ALL_REFRESH_MS,
  });
  const latency = useApi<MeasurementsResponseJson>(
    sortTitle === LATENCY ? apiPath("measurements", { ...query, withoutPoints: true }) : null,
    { everyMs: ALL_REFRESH_MS },
  );
  const primary = clusterOf(cluster)?.primary ?? "";
  const sortKeys = useMemo((): readonly Pick<TableColumn<NodeJson>, "title" | "sortBy">[] => {
    const percents = new Map(uptime.data?.nodes.map(({ addr, percent }) => [addr, percent]));
    const latencies = new Map(latency.data?.nodes.map(({ addr, latencyP50Ms }) => [addr, latencyP50Ms]));
    return [
      { title: "Address", sortBy: ({ addr }) => addr },
      { title: "State", sortBy: severityRank },
      { title: "Role", sortBy: ({ role }) => role || null },
      { title: "Traffic", sortBy: (node) => trafficOf(node, primary) },
      { title: "Agent", sortBy: ({ agent }) => agent || null },
      { title: AVAILABILITY, sortBy: ({ addr }) => percents.get(addr) ?? null },
      { title: LATENCY, sortBy: ({ addr }) => latencies.get(addr) ?? null },
      { title: "Version", sortBy: (node) => versionOf(node) || null },
    ];
  }, [uptime.data, latency.data, primary]);
  return { sortKeys, problem: uptime.problem || latency.problem };
}

type ColumnInput = {
  readonly cluster: string;
  readonly replication: ReplicationFacts | undefined;
  readonly visible: readonly NodeJson[];
};

function useColumns({ cluster, replication, visible }: ColumnInput) {
  // Sorted, so that a new order of the same rows needs no request.
  const addrs = visible.map(({ addr }) => addr).sort();
  const uptime = useUptime({ cluster, addrs });
  const latency = useApi<MeasurementsResponseJson>(
    apiPath("measurements", { cluster, addrs, since: period.value, withoutPoints: true }),
    { everyMs: VISIBLE_REFRESH_MS, subject: period.value },
  );
  const uptimes = new Map(uptime.data?.nodes.map((each) => [each.addr, each]));
  const latencies = new Map(latency.data?.nodes.map((each) => [each.addr, each.latencyP50Ms]));
  const primary = clusterOf(cluster)?.primary ?? "";
  const ifAny = (title: string, cell: (node: NodeJson) => string): TableColumn<NodeJson>[] =>
    visible.some((node) => cell(node) !== "") ? [{ title, cell: (node) => cell(node) || null }] : [];
  const columns: readonly TableColumn<NodeJson>[] = [
    { title: "Address", cell: (node) => <a href={pathTo(node)}>{node.addr}</a> },
    { title: "State", cell: (node) => <StateCell node={node} /> },
    ...ifAny("Role", (node) => roleText(node, primary, replication?.lagBytesOf(node.addr) ?? null)),
    { title: "Traffic", cell: (node) => trafficOf(node, primary) },
    ...ifAny("Agent", agentText),
    {
      title: periodTitle(),
      kind: "chart",
      cell: ({ addr }) => <StatusBars uptime={uptimes.get(addr)} range={uptime.data} />,
    },
    {
      title: AVAILABILITY,
      kind: "number",
      cell: ({ addr }) => uptimes.has(addr) && <Availability uptime={uptimes.get(addr)} />,
    },
    {
      title: LATENCY,
      kind: "number",
      cell: ({ addr }) => {
        const ms = latencies.get(addr);
        return ms === undefined ? null : ms === null ? "no data" : latencyText(ms);
      },
    },
    ...ifAny("Version", versionOf),
    { title: "Actions", kind: "actions", cell: (node) => <ActionsCell node={node} /> },
  ];
  return { columns, problem: uptime.problem || latency.problem };
}

function StateCell({ node }: { readonly node: NodeJson }) {
  const { state, cause, overlay, overlayReason, rotationRule, rotationReason } = node;
  const notes = [
    overlayReason,
    state === "healthy" ? "" : `${overlay === "" ? "" : `${state}: `}${formatCause(cause)}`,
    rotationRule === "damping" || rotationRule === "data" ? rotationReason : "",
    node.requestFailures?.summary ?? "",
  ].filter((note) => note !== "");
  return (
    <>
      <NodeBadge node={node} hasAge />
      {notes.length > 0 && (
        <p class="quiet cause" title={notes.join("; ")}>
          {notes.join("; ")}
        </p>
      )}
    </>
  );
}

function ActionsCell({ node }: { readonly node: NodeJson }) {
  return (
    <>
      <NodeRowActions node={node} />
      {isUnhealthy(node) && (
        <a class="button" href={pathTo(node)}>
          Why?
        </a>
      )}
    </>
  );
}

/** The cluster's `primary` overrules the node's role, which is outdated if the node is down or was just promoted. */
function roleText(node: NodeJson, primary: string, lagBytes: number | null): string {
  const { addr, role, roleNote, state } = node;
  if (addr === primary) return role === "primary" ? formatRole(node) : "primary";
  if (state === "down") return role === "primary" && primary !== "" ? "former primary" : role;
  return role === "replica" && roleNote === "" && lagBytes !== null
    ? `replica, lag ${lagText(lagBytes)}`
    : formatRole(node);
}

/** Valkey also reports a `redis_version`, which stays the same for compatibility. */
function versionOf({ facts }: NodeJson): string {
  return facts["valkey_version"] ?? facts["redis_version"] ?? "";
}

function agentText({ agent }: NodeJson): string {
  return status.value?.agents.find(({ id }) => id === agent)?.state === "lost" ? `${agent} (lost)` : agent;
}
