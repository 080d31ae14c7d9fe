import { ABSTAIN_LEVEL } from "../../../../common/model/assignment.js";
import { formatRoughDuration } from "../../../../common/text/duration.js";
import { commaList } from "../../../../common/text/name-list.js";
import { DialogButton } from "../../actions/dialogs.js";
import { UndrainDialog, DrainDialog } from "../../actions/drain-agent.js";
import { RemoveAgentDialog } from "../../actions/remove-agent.js";
import { Badge } from "../../components/badge.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { Age } from "../../components/time.js";
import type { AgentJson } from "../../live/model.js";
import { clockMs, hasRole } from "../../live/store.js";
import { labelsOf } from "./agent-list.js";
import { DrainBadge } from "./drains.js";

const NAMES_MAX = 3;

/** A column with `isUsedBy` is left out unless an agent has a value for it. */
type AgentColumn = TableColumn<AgentJson> & { readonly isUsedBy?: (agent: AgentJson) => boolean };

const COLUMNS: readonly AgentColumn[] = [
  { title: "ID", sortBy: ({ id }) => id, cell: ({ id }) => <b>{id}</b> },
  {
    title: "State",
    sortBy: ({ state, drain }) => (state === "lost" ? 0 : drain === null ? 2 : 1),
    cell: ({ state, drain }) => (
      <>
        {state === "lost" ? <Badge tone="down">Lost</Badge> : <Badge tone="healthy">Connected</Badge>}{" "}
        {drain !== null && <DrainBadge drain={drain} />}
      </>
    ),
  },
  {
    title: "For",
    sortBy: ({ since }) => (since === null ? null : -Date.parse(since)),
    cell: ({ since }) => <Age since={since} />,
  },
  {
    title: "Host",
    isUsedBy: ({ id, host }) => host !== id,
    sortBy: ({ host }) => host,
    cell: ({ host, addresses }) => <span title={addresses.join(", ")}>{host}</span>,
  },
  {
    title: "Zone",
    isUsedBy: ({ zone }) => zone !== "",
    sortBy: ({ zone }) => zone || null,
    cell: ({ zone }) => zone || null,
  },
  {
    title: "Labels",
    isUsedBy: (agent) => labelsOf(agent).length > 0,
    cell: (agent) => labelsOf(agent).map((label) => <p key={label}>{label}</p>),
  },
  { title: "Version", sortBy: ({ version }) => version, cell: ({ version }) => version },
  { title: "Nodes", sortBy: ({ nodes }) => nodes, cell: (agent) => <NodeCount {...agent} /> },
  {
    title: "Proxies",
    isUsedBy: ({ proxies }) => proxies.length > 0,
    sortBy: ({ proxies }) => proxies.length,
    cell: ({ proxies }) => commaList(proxies, NAMES_MAX) || null,
  },
  {
    title: "Overload",
    isUsedBy: ({ selfDoubt }) => selfDoubt > 0,
    sortBy: ({ selfDoubt }) => -selfDoubt,
    cell: ({ state, selfDoubt, selfDoubtCause }) =>
      selfDoubt === 0 ? (
        state !== "lost" && <span class="quiet">none</span>
      ) : (
        <>
          <Badge tone="degraded">
            Overloaded, {selfDoubt} of {ABSTAIN_LEVEL}
          </Badge>
          <p class="quiet">{selfDoubtCause}</p>
        </>
      ),
  },
  {
    title: "Certificate",
    isUsedBy: ({ certificateEnds }) => certificateEnds !== null,
    sortBy: ({ certificateEnds }) => certificateEnds,
    cell: ({ certificateEnds }) => certificateEnds !== null && <Expiry at={certificateEnds} />,
  },
];

const ACTIONS: TableColumn<AgentJson> = {
  title: "Actions",
  kind: "actions",
  cell: (agent) => (
    <>
      {agent.drain !== null && <DialogButton label="Undrain" dialog={<UndrainDialog agent={agent} />} />}
      {agent.state === "lost" ? (
        <DialogButton label="Remove" dialog={<RemoveAgentDialog agent={agent} />} />
      ) : (
        agent.drain === null && <DialogButton label="Drain" dialog={<DrainDialog agent={agent} />} />
      )}
    </>
  ),
};

type AgentTableProps = { readonly agents: readonly AgentJson[]; readonly empty: string };

export function AgentTable({ agents, empty }: AgentTableProps) {
  const columns = COLUMNS.filter(({ isUsedBy }) => isUsedBy === undefined || agents.some(isUsedBy));
  return (
    <DataTable
      label="Agents"
      rows={agents}
      columns={hasRole("operator") ? [...columns, ACTIONS] : columns}
      keyOf={({ id }) => id}
      empty={empty}
    />
  );
}

function NodeCount({ nodes, waiting, atOldAddress }: AgentJson) {
  const clusters = [...new Set(waiting.map(({ cluster }) => cluster))];
  return (
    <>
      {nodes}
      {waiting.length > 0 && (
        <p class="quiet">
          {waiting.length} waiting for cluster {commaList(clusters, NAMES_MAX)}
        </p>
      )}
      {atOldAddress.length > 0 && <p class="quiet">{atOldAddress.length} at an old address</p>}
    </>
  );
}

function Expiry({ at }: { readonly at: string }) {
  const leftMs = Date.parse(at) - clockMs.value;
  return (
    <time dateTime={at} title={at}>
      {leftMs > 0 ? `expires in ${formatRoughDuration(leftMs)}` : <Badge tone="down">Expired</Badge>}
    </time>
  );
}
