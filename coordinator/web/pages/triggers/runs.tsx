import { useEffect, useRef, useState } from "preact/hooks";

import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { SelectFilter, TextFilter } from "../../components/filters.js";
import { OUTCOMES, OutcomeBadge } from "../../components/outcome.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { Age, ClockTime } from "../../components/time.js";
import type { RunJson, TriggerJson } from "../../live/model.js";
import { session, effectsIndex, status } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import type { Loaded } from "../../live/use-api.js";
import { queryParameter, setQueryParameter } from "../../router.js";
import { timeSpan } from "../../text/time.js";

/** How many runs are loaded at first, and how many more on request. Each may have kilobytes of output. */
const BATCH = 100;

/** The values of a run, for the table and for the selected run. */
const FACTS: readonly TableColumn<RunJson>[] = [
  { title: "Trigger", sortBy: triggerOf, cell: (run) => <b>{triggerOf(run)}</b> },
  {
    title: "Outcome",
    sortBy: ({ outcome }) => outcome,
    cell: ({ outcome }) => <OutcomeBadge outcome={outcome} />,
  },
  { title: "Event", sortBy: ({ event }) => event, cell: ({ event }) => event },
  { title: "Host", sortBy: ({ host }) => host || null, cell: ({ host }) => host || null },
  {
    title: "Started",
    sortBy: ({ startedAt, createdAt }) => startedAt ?? createdAt,
    cell: ({ startedAt, createdAt }) =>
      startedAt === null ? (
        <span class="quiet">
          queued <ClockTime at={createdAt} />
        </span>
      ) : (
        <ClockTime at={startedAt} />
      ),
  },
  {
    title: "Duration",
    kind: "number",
    sortBy: durationMsOf,
    cell: (run) => {
      const ms = durationMsOf(run);
      return run.outcome === "started" ? <Age since={run.startedAt} /> : ms !== null && timeSpan(ms);
    },
  },
  { title: "Attempts", kind: "number", sortBy: ({ attempts }) => attempts, cell: ({ attempts }) => attempts },
  { title: "Exit code", kind: "number", cell: ({ exitCode, signal }) => signal || exitCode },
];

const COLUMNS: readonly TableColumn<RunJson>[] = [
  ...FACTS,
  {
    title: "Result",
    kind: "text",
    cell: ({ error, outputTail }) => {
      const line = error || outputTail.trimEnd().split("\n").at(-1);
      return line !== "" && <p class="quiet one-line">{line}</p>;
    },
  },
  {
    title: "Details",
    kind: "actions",
    cell: ({ id }) => (
      <button type="button" aria-label={`Details of run ${id}`} onClick={() => setQueryParameter("run", id)}>
        Details
      </button>
    ),
  },
];

function triggerOf({ cluster, trigger }: RunJson): string {
  return `${cluster}/${trigger}`;
}

function durationMsOf({ startedAt, finishedAt }: RunJson): number | null {
  return startedAt === null || finishedAt === null ? null : Date.parse(finishedAt) - Date.parse(startedAt);
}

type RunsProps = { readonly triggers: readonly TriggerJson[]; readonly manualRuns: number };

/** The newest runs. `?trigger=CLUSTER/NAME`, `?outcome=` and `?filter=` narrow them, and `?run=` selects one. */
export function Runs({ triggers, manualRuns }: RunsProps) {
  const [limit, setLimit] = useState(BATCH);
  const [cluster = "", ...name] = queryParameter("trigger").split("/");
  const trigger = name.join("/");
  const { data, problem } = useRunData<readonly RunJson[]>("runs", { cluster, trigger, limit }, manualRuns);
  const runs = data ?? [];
  const outcome = queryParameter("outcome");
  const filter = queryParameter("filter").trim().toLowerCase();
  const matches = runs.filter(
    (run) =>
      (outcome === "" || run.outcome === outcome) &&
      [triggerOf(run), run.event, run.host, run.error, run.outputTail].some((text) =>
        text.toLowerCase().includes(filter),
      ),
  );
  const selected = queryParameter("run");
  const names = triggers.map((each) => `${each.cluster}/${each.id}`);
  return (
    <>
      {selected !== "" && data !== null && (
        <RunDetails id={selected} run={runs.find(({ id }) => id === selected)} />
      )}
      <Card
        title="Runs"
        problem={problem}
        aside={
          <>
            <SelectFilter
              parameter="trigger"
              label="Trigger"
              options={[["", "All triggers"], ...names.map((each) => [each, each] as const)]}
            />
            <SelectFilter
              parameter="outcome"
              label="Outcome"
              options={[["", "All outcomes"], ...OUTCOMES.map((each) => [each.outcome, each.label] as const)]}
            />
            <TextFilter parameter="filter" label="Filter runs" />
          </>
        }
      >
        <DataTable
          label="Runs"
          rows={matches}
          columns={COLUMNS}
          keyOf={({ id }) => id}
          empty={
            data === null
              ? problem === "" && "Loading …"
              : runs.length === 0
                ? "No runs yet."
                : "No matching runs."
          }
        />
        {runs.length >= limit && (
          <p class="tools">
            <span class="quiet">Only the newest {runs.length} runs are loaded.</span>
            <button type="button" onClick={() => setLimit(limit + BATCH)}>
              Load older runs
            </button>
          </p>
        )}
        <CliCommand text={duckctlCommand("triggers runs", [cluster, trigger].filter(Boolean))} />
      </Card>
    </>
  );
}

function RunDetails({ id, run }: { readonly id: string; readonly run: RunJson | undefined }) {
  const close = useRef<HTMLButtonElement>(null);
  // The focus also scrolls the card into view.
  useEffect(() => close.current?.focus(), [id]);
  return (
    <Card
      title={`Run ${id}`}
      aside={
        <button type="button" ref={close} onClick={() => setQueryParameter("run", "")}>
          Close
        </button>
      }
    >
      {run === undefined ? (
        <p class="empty">This run is not among the loaded runs. Choose its trigger, or load older runs.</p>
      ) : (
        <div class="run-details">
          <dl class="facts">{FACTS.map(({ title, cell }) => [<dt>{title}</dt>, <dd>{cell(run)}</dd>])}</dl>
          <RunOutput {...run} />
        </div>
      )}
    </Card>
  );
}

function RunOutput({ error, outputTail, finishedAt }: RunJson) {
  if (session.value.role === "guest") return <p class="quiet">Sign in to see the output and the error.</p>;
  return (
    <div class="stack">
      {error !== "" && <p class="banner down">{error}</p>}
      <h3>End of the output</h3>
      {outputTail === "" ? (
        <p class="quiet">{finishedAt === null ? "The output appears when the run ends." : "No output."}</p>
      ) : (
        <pre class="scrolling" tabIndex={0}>
          {outputTail}
        </pre>
      )}
    </div>
  );
}

/** The event stream reports only the end of a run, so its start and its retries are polled. */
const REFRESH_MS = 5_000;

/** Keeps a list of triggers or runs up to date. `manualRuns` counts the runs that the user has started on this page. */
export function useRunData<Body>(
  path: string,
  parameters: Readonly<Record<string, string | number>>,
  manualRuns: number,
): Loaded<Body> {
  return useApi<Body>(apiPath(path, parameters), {
    on: [effectsIndex.value, status.value?.configRevision, manualRuns],
    everyMs: REFRESH_MS,
    subject: `${parameters["cluster"]}/${parameters["trigger"]}`,
  });
}
