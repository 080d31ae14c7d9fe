/** The progress of a rolling restart. */
import { callerName } from "../../../common/display/incident-text.js";
import { counted } from "../../../common/text/plural.js";
import { RestartControls } from "../actions/restart.js";
import type { RestartJson } from "../live/model.js";
import { pathTo } from "../route.js";
import { Badge, capitalized } from "./badge.js";
import type { Tone } from "./badge.js";
import { Card } from "./card.js";
import { CliCommand, duckctlCommand } from "./cli-command.js";
import { DataTable } from "./table.js";
import type { TableColumn } from "./table.js";
import { ClockTime } from "./time.js";

/** For the status of a restart and the phase of a node. Work in progress has the tone of maintenance. */
const TONES: Readonly<Record<string, Tone>> = {
  completed: "healthy",
  done: "healthy",
  stopped: "down",
  failed: "down",
  paused: "degraded",
  pending: "unknown",
  skipped: "unknown",
  cancelled: "unknown",
};

function toneOf(word: string): Tone {
  return TONES[word] ?? "maintenance";
}

function ProgressBadge({ word }: { readonly word: string }) {
  return <Badge tone={toneOf(word)}>{capitalized(word)}</Badge>;
}

function progressText({ nodes }: RestartJson): string {
  const planned = nodes.filter(({ phase }) => phase !== "skipped");
  return `${planned.filter(({ phase }) => phase === "done").length} of ${counted(planned.length, "node")} restarted`;
}

export function RestartBanner({ restart }: { readonly restart: RestartJson }) {
  const { cluster, status, problem } = restart;
  return (
    <section class={`banner ${toneOf(status)}`} aria-label={`Rolling restart of ${cluster}`}>
      <div>
        <h2>
          {cluster}: rolling restart, {progressText(restart)}
        </h2>
        {problem !== "" && <p class="quiet">{problem}</p>}
      </div>
      <ProgressBadge word={status} />
      <a class="button" href={pathTo({ cluster })}>
        Details
      </a>
    </section>
  );
}

export function RestartCard({ restart }: { readonly restart: RestartJson }) {
  const { cluster, command, status, problem, nodes, by, reason, startedAt } = restart;
  const columns: TableColumn<RestartJson["nodes"][number]>[] = [
    {
      title: "Node",
      cell: ({ addr, formerAddr }) => (
        <>
          <a href={pathTo({ cluster, addr })}>{addr}</a>
          {formerAddr !== "" && <p class="quiet">was {formerAddr}</p>}
        </>
      ),
    },
    { title: "Phase", sortBy: ({ phase }) => phase, cell: ({ phase }) => <ProgressBadge word={phase} /> },
    { title: "Since", cell: ({ since }) => <ClockTime at={since} /> },
    { title: "Agent", cell: ({ agent }) => agent || null },
    {
      title: "Details",
      kind: "text",
      cell: ({ detail, outputTail }) => (
        <>
          {detail || null}
          {outputTail !== "" && <pre>{outputTail}</pre>}
        </>
      ),
    },
  ];
  return (
    <Card title="Rolling restart" aside={<RestartControls restart={restart} />}>
      <p>
        <ProgressBadge word={status} /> <b>{progressText(restart)}</b> with the command <code>{command}</code>
        .{" "}
        <span class="quiet">
          Started <ClockTime at={startedAt} /> by {callerName(by)}.{reason !== "" && ` Reason: ${reason}`}
        </span>
      </p>
      {problem !== "" && <p class="load-problem">{problem}</p>}
      <DataTable
        label="Nodes of the rolling restart"
        rows={nodes}
        columns={columns}
        keyOf={({ addr, formerAddr }) => `${formerAddr} ${addr}`}
        pageSize={10}
        empty="No nodes."
      />
      <CliCommand text={duckctlCommand("restarts show", [cluster])} />
    </Card>
  );
}
