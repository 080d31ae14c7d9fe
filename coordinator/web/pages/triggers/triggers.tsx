import { useState } from "preact/hooks";

import { counted } from "../../../../common/text/plural.js";
import { TriggerButtons } from "../../actions/run-trigger.js";
import { Card } from "../../components/card.js";
import { CliCommand } from "../../components/cli-command.js";
import { OUTCOMES, OutcomeBadge } from "../../components/outcome.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import { Page } from "../../layout/page.js";
import type { TriggerJson } from "../../live/model.js";
import { session, hasRole } from "../../live/store.js";
import { pathTo } from "../../route.js";
import { pagePath, setQueryParameter } from "../../router.js";
import { Runs, useRunData } from "./runs.js";

/** The configured triggers, and their runs. */
export function TriggersPage() {
  const [manualRuns, setManualRuns] = useState(0);
  const { data: triggers, problem } = useRunData<readonly TriggerJson[]>("triggers", {}, manualRuns);
  const onStarted = (run: string): void => {
    setManualRuns((count) => count + 1);
    for (const filter of ["trigger", "outcome", "filter"]) setQueryParameter(filter, "");
    setQueryParameter("run", run);
  };
  return (
    <Page title="Triggers" summary={triggers === null ? "" : summaryOf(triggers)}>
      <Card title="Configured triggers" problem={problem} aside={<CliCommand text="duckctl triggers list" />}>
        <DataTable
          label="Triggers"
          rows={triggers ?? []}
          columns={columnsOf(triggers ?? [], onStarted)}
          keyOf={({ cluster, id }) => `${cluster}/${id}`}
          pageSize={10}
          empty={
            triggers === null
              ? problem === "" && "Loading …"
              : "No triggers. A trigger runs a command or sends a notification when a cluster changes. Add one under the cluster's triggers key."
          }
        />
      </Card>
      <Runs triggers={triggers ?? []} manualRuns={manualRuns} />
    </Page>
  );
}

function summaryOf(triggers: readonly TriggerJson[]): string {
  if (triggers.length === 0) return "No triggers are configured.";
  const failed = triggers.filter(({ lastOutcome }) => lastOutcome === "failed").length;
  return `${counted(triggers.length, "trigger")}, ${failed === 0 ? "none" : failed} failed in the last run.`;
}

function columnsOf(
  triggers: readonly TriggerJson[],
  onStarted: (run: string) => void,
): TableColumn<TriggerJson>[] {
  const isGuest = session.value.role === "guest";
  const columns: TableColumn<TriggerJson>[] = [
    {
      title: "Name",
      sortBy: ({ id }) => id,
      cell: ({ cluster, id }) => <a href={pagePath("triggers", { trigger: `${cluster}/${id}` })}>{id}</a>,
    },
    {
      title: "Cluster",
      sortBy: ({ cluster }) => cluster,
      cell: ({ cluster }) => <a href={pathTo({ cluster })}>{cluster}</a>,
    },
    { title: "On", cell: ({ on }) => on.join(", ") },
    {
      title: "Actions",
      kind: "text",
      cell: ({ actions }) =>
        isGuest ? (
          <span class="quiet">Sign in to see the actions</span>
        ) : (
          actions.map((action, at) => (
            <p key={at}>
              <code>{action}</code>
            </p>
          ))
        ),
    },
    { title: "Runs", kind: "number", sortBy: ({ runs }) => runs, cell: ({ runs }) => runs },
    {
      title: "Last outcome",
      sortBy: ({ lastOutcome }) =>
        lastOutcome === "" ? null : OUTCOMES.findIndex(({ outcome }) => outcome === lastOutcome),
      cell: ({ lastOutcome }) =>
        lastOutcome === "" ? <span class="quiet">never run</span> : <OutcomeBadge outcome={lastOutcome} />,
    },
    { title: "Last run", sortBy: ({ lastAt }) => lastAt, cell: ({ lastAt }) => <ClockTime at={lastAt} /> },
  ];
  if (triggers.some(({ cluster }) => hasRole("operator", cluster)))
    columns.push({
      title: "Run manually",
      kind: "actions",
      cell: (trigger) => <TriggerButtons trigger={trigger} onStarted={onStarted} />,
    });
  return columns;
}
