import { BY_OBSERVATION } from "../../../../common/model/redis/failover.js";
import { counted } from "../../../../common/text/plural.js";
import { Badge } from "../../components/badge.js";
import type { Tone } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { ClusterJson, FailoverJson } from "../../live/model.js";

const TONES: Readonly<Record<string, Tone>> = {
  confirmed: "healthy",
  differs: "degraded",
  "false alarm": "down",
  missed: "down",
};

const COLUMNS: readonly TableColumn<FailoverJson>[] = [
  { title: "Time", cell: ({ began }) => <ClockTime at={began} /> },
  {
    title: "Verdict",
    cell: ({ isPrediction, outcome }) =>
      isPrediction && <Badge tone={TONES[outcome] ?? "unknown"}>{outcome}</Badge>,
  },
  {
    title: "clusterduck",
    kind: "text",
    cell: ({ isPrediction, kind, from, to, reason }) =>
      isPrediction && `${kind}${to === "" ? ` (${from})` : ` to ${to}`}: ${reason}`,
  },
  {
    title: "What happened",
    kind: "text",
    cell: ({ isPrediction, from, to, reason, note }) =>
      isPrediction ? note : `${from === "" || from === to ? to : `${from} → ${to}`}: ${reason}`,
  },
];

type ObservationProps = { readonly cluster: ClusterJson; readonly failovers: readonly FailoverJson[] };

/** What automatic failover would have done under `failover: observe`, beside what really happened. */
export function ObservationCard({ cluster, failovers }: ObservationProps) {
  const rows = failovers.filter(({ by }) => by === BY_OBSERVATION);
  if (cluster.failover !== "observe" && !rows.some(({ isPrediction }) => isPrediction)) return null;
  const count = (wanted: string): number =>
    rows.filter(({ kind, outcome }) => [kind, outcome].includes(wanted)).length;
  return (
    <Card title="Observation" aside={<CliCommand text={duckctlCommand("failovers list", [cluster.name])} />}>
      <p>
        {counted(count("failover"), "real failover")}, {count("missed")} missed,{" "}
        {counted(count("false alarm"), "false alarm")}.
      </p>
      <DataTable
        label="Observation"
        rows={rows}
        columns={COLUMNS}
        keyOf={({ id }) => id}
        empty="No primary has been found yet."
      />
    </Card>
  );
}
