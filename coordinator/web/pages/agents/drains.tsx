import { callerName } from "../../../../common/display/incident-text.js";
import { nodeKey } from "../../../../common/model/node.js";
import { counted } from "../../../../common/text/plural.js";
import { Badge } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { AgentJson } from "../../live/model.js";
import { pathTo } from "../../route.js";

type Drain = NonNullable<AgentJson["drain"]>;
type DrainedNode = Drain["nodes"][number];

/** More drains than this would push the agents off the screen. The agent filter selects among them. */
const SHOWN_MAX = 5;

const COLUMNS: readonly TableColumn<DrainedNode>[] = [
  { title: "Node", cell: (node) => <a href={pathTo(node)}>{nodeKey(node)}</a> },
  {
    title: "Progress",
    cell: ({ state }) =>
      state === "empty" ? (
        <Badge tone="maintenance">Drained</Badge>
      ) : (
        <Badge tone="degraded">{state === "leads" ? "Still the primary" : "Draining"}</Badge>
      ),
  },
  {
    title: "Open connections",
    kind: "number",
    cell: ({ connections }) => connections ?? <span class="quiet">not reported</span>,
  },
  { title: "Problem", kind: "text", cell: ({ problem }) => problem || null },
];

export function DrainBadge({ drain }: { readonly drain: Drain }) {
  return drain.isEmpty ? <Badge tone="maintenance">Drained</Badge> : <Badge tone="degraded">Draining</Badge>;
}

/** One card for each host drain, unfinished ones first. */
export function Drains({ agents }: { readonly agents: readonly AgentJson[] }) {
  const drains = agents
    .flatMap(({ id, drain }) => (drain === null ? [] : [{ id, drain }]))
    .sort((left, right) => Number(left.drain.isEmpty) - Number(right.drain.isEmpty));
  return (
    <>
      {drains.slice(0, SHOWN_MAX).map(({ id, drain }) => (
        <Card key={id} title={`Drain of agent ${id}`} aside={<DrainBadge drain={drain} />}>
          <DrainProgress id={id} drain={drain} />
        </Card>
      ))}
      {drains.length > SHOWN_MAX && (
        <p class="quiet">
          {counted(drains.length - SHOWN_MAX, "more drain")}. Filter the agents to see them.
        </p>
      )}
    </>
  );
}

function DrainProgress({ id, drain }: { readonly id: string; readonly drain: Drain }) {
  const { by, reason, since, until, nodes } = drain;
  const empty = nodes.filter(({ state }) => state === "empty");
  return (
    <>
      <p>
        {empty.length} of {counted(nodes.length, "node")} drained.{" "}
        <span class="quiet">
          Started <ClockTime at={since} />
          {by !== "" && ` by ${callerName(by)}`}, until{" "}
          {until === null ? "undrained" : <ClockTime at={until} />}.{reason !== "" && ` Reason: ${reason}`}
        </span>
      </p>
      <DataTable
        label={`Drained nodes of agent ${id}`}
        rows={[...nodes.filter(({ state }) => state !== "empty"), ...empty]}
        columns={COLUMNS}
        keyOf={nodeKey}
        pageSize={5}
        empty="The drain affects no nodes."
      />
    </>
  );
}
