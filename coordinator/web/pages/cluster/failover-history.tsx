import {
  formatBackup,
  formatConfirmedWrites,
  formatLoss,
  stepsBesideBackups,
} from "../../../../common/display/failover-text.js";
import { callerName } from "../../../../common/display/incident-text.js";
import {
  BY_ADOPTION,
  BY_AUTO_FAILOVER,
  BY_INITIAL_PRIMARY,
  BY_OBSERVATION,
} from "../../../../common/model/redis/failover.js";
import { formatOutage } from "../../../../common/text/duration.js";
import { tooltipHandlers } from "../../charts/tooltip.js";
import { Badge } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { FactList } from "../../components/facts.js";
import type { Fact } from "../../components/facts.js";
import { SelectFilter } from "../../components/filters.js";
import { ClockTime } from "../../components/time.js";
import type { FailoverJson } from "../../live/model.js";
import type { Loaded } from "../../live/use-api.js";
import { queryParameter } from "../../router.js";
import { clockTime, timeSpan } from "../../text/time.js";
import { waterfallOf } from "./waterfall.js";
import type { Phase, Waterfall } from "./waterfall.js";

const KINDS: Readonly<Record<string, string>> = {
  failover: "Failover",
  switchover: "Switchover",
  resumed: "Writes resumed",
  adopted: "Primary adopted",
  initial: "Initial primary",
};
const INITIATORS: Readonly<Record<string, string>> = {
  [BY_AUTO_FAILOVER]: "automatic failover",
  [BY_INITIAL_PRIMARY]: "the coordinators",
  [BY_OBSERVATION]: "another tool",
  [BY_ADOPTION]: "the coordinators",
};
const PHASES: Readonly<Record<Phase, string>> = {
  outage: "Outage",
  prepare: "Prepare",
  promote: "Promote",
  reconfigure: "Reconfigure",
};

/** One change of the primary with the timeline of its steps: the newest, or the one that the URL selects. */
export function FailoverHistory({ failovers }: { readonly failovers: Loaded<readonly FailoverJson[]> }) {
  const { problem } = failovers;
  const data = failovers.data?.filter(({ isPrediction }) => !isPrediction) ?? null;
  const chosenId = queryParameter("failover");
  const shown = data?.find(({ id }) => chosenId === "" || id === chosenId);
  const options = (data ?? []).map(({ id, kind, began }) => {
    return [id, `${KINDS[kind] ?? kind}, ${clockTime(began ?? "", Date.now())}`] as const;
  });
  const selector = (options.length > 1 || chosenId !== "") && (
    <SelectFilter parameter="failover" label="Failover to show" options={[["", "Newest"], ...options]} />
  );
  return (
    <Card title="Failover history" aside={selector} problem={problem}>
      {shown !== undefined && <FailoverDetails failover={shown} />}
      {shown === undefined && data !== null && (
        <p class="empty">
          {chosenId === ""
            ? "No failover has been recorded."
            : `This cluster has no record of failover ${chosenId}.`}
        </p>
      )}
    </Card>
  );
}

function FailoverDetails({ failover }: { readonly failover: FailoverJson }) {
  const { id, kind, from, to, by, began, ended, outcome, reason, note, pauseMs, lostBytes, backups } =
    failover;
  const waterfall =
    by === BY_OBSERVATION ? null : waterfallOf({ ...failover, steps: stepsBesideBackups(failover) });
  const facts: Fact[] = [
    ["Started by", INITIATORS[by] ?? callerName(by)],
    ["Reason", reason],
    ["Note", note === reason ? "" : note],
    ["Write outage", pauseMs === null ? "" : formatOutage(pauseMs)],
    ["Data loss", lostBytes !== null ? formatLoss(lostBytes) : kind === "failover" ? "not known" : ""],
    ["Confirmed writes", failover.confirmedWrites ? formatConfirmedWrites(failover.confirmedWrites) : ""],
    ...backups.map((backup): Fact => ["Backup", formatBackup(backup)]),
    ...(waterfall?.laterSteps ?? []).map(({ at, text }): Fact => [clockTime(at ?? "", Date.now()), text]),
  ];
  return (
    <>
      <div class="tools">
        <h3>
          {KINDS[kind] ?? kind}: {from === "" || from === to ? to : `${from} → ${to}`}
        </h3>
        {outcome === "undone" && <Badge tone="down">Aborted</Badge>}
        {outcome === "under way" && <Badge tone="degraded">In progress</Badge>}
        <span class="quiet">
          <ClockTime at={ended ?? began} />
        </span>
        <CliCommand text={duckctlCommand("failovers show", [id])} />
      </div>
      <FactList facts={facts} />
      {waterfall !== null && <WaterfallChart {...waterfall} />}
    </>
  );
}

function WaterfallChart({ startMs, bars, ticksMs }: Waterfall) {
  const percent = (ms: number): string => `${(100 * ms) / (ticksMs.at(-1) ?? 1)}%`;
  const phases = [...new Set(bars.map(({ phase }) => phase))];
  return (
    <figure class="waterfall">
      <ol aria-label="Steps">
        {bars.map(({ phase, text, fromMs, toMs }, at) => (
          <li
            key={at}
            {...tooltipHandlers(() => [
              text,
              `${PHASES[phase]}: from ${axisText(fromMs)} to ${axisText(toMs)}`,
              `Ended at ${preciseTime(startMs + toMs)}`,
            ])}
          >
            <span>
              <span class="quiet">{PHASES[phase]}:</span> {text}
            </span>
            <span class="track">
              <i class={phase} style={{ marginLeft: percent(fromMs), width: percent(toMs - fromMs) }} />
              <span class="quiet">{axisText(toMs - fromMs)}</span>
            </span>
          </li>
        ))}
      </ol>
      <p class="ticks" aria-hidden="true">
        <span class="track">
          {ticksMs.map((ms) => (
            <span key={ms} style={{ left: percent(ms) }}>
              {axisText(ms)}
            </span>
          ))}
        </span>
      </p>
      <ul class="legend" aria-label="Legend of the steps">
        {phases.map((phase) => (
          <li key={phase}>
            <i class={phase} /> {PHASES[phase]}
          </li>
        ))}
        <li>A step's bar is the time since the step before it.</li>
      </ul>
    </figure>
  );
}

function axisText(ms: number): string {
  if (ms < 1_000) return `${ms} ms`;
  return ms < 60_000 ? `${Number((ms / 1_000).toFixed(2))} s` : timeSpan(ms);
}

function preciseTime(atMs: number): string {
  return `${new Date(atMs).toLocaleTimeString("en-GB")}.${String(atMs % 1_000).padStart(3, "0")}`;
}
