/** Availability over time, as one bar per part of the period. Each status has its own height, as well as a colour. */
import { formatPercent } from "../../../common/display/percent.js";
import type { TimeByStatusJson, UptimeJson, UptimeResponseJson } from "../live/model.js";
import { period } from "../router.js";
import { timeRange, timeSpan } from "../text/time.js";
import { BAR_STATUSES, barStatusOf } from "./bar-status.js";
import { tooltipHandlers } from "./tooltip.js";

type StatusBarsProps = {
  readonly uptime: UptimeJson | undefined;
  /** The response that `uptime` is part of. */
  readonly range: Pick<UptimeResponseJson, "from" | "until"> | null;
  /** Adds a time axis. In a table, the column's title names the period instead. */
  readonly hasAxis?: boolean;
};

export function StatusBars({ uptime, range, hasAxis = false }: StatusBarsProps) {
  if (uptime === undefined || range?.from == null || range.until === null) return <div class="bars" />;
  const { buckets, percent, time } = uptime;
  const fromMs = Date.parse(range.from);
  const stepMs = (Date.parse(range.until) - fromMs) / buckets.length;
  const linesAt = (share: number): readonly string[] => {
    const at = Math.floor(share * buckets.length);
    return [
      timeRange(fromMs + at * stepMs, fromMs + (at + 1) * stepMs),
      ...describeTime(buckets[at] ?? null),
    ];
  };
  return (
    <>
      <div
        class={hasAxis ? "bars large" : "bars"}
        role="img"
        aria-label={[`Availability: ${availabilityText(percent)}`, ...describeTime(time)].join(", ")}
        {...tooltipHandlers(linesAt)}
      >
        {buckets.map((bucket, at) => (
          <i key={at} class={barStatusOf(bucket)} />
        ))}
      </div>
      {hasAxis && (
        <p class="axis">
          <span>{timeSpan(stepMs * buckets.length)} ago</span>
          <span>one bar is {timeSpan(stepMs)}</span>
          <span>now</span>
        </p>
      )}
    </>
  );
}

function describeTime(time: TimeByStatusJson | null): readonly string[] {
  if (time === null) return [];
  return BAR_STATUSES.filter(({ field }) => time[field] > 0).map(
    ({ label, field }) => `${label} for ${timeSpan(time[field])}`,
  );
}

export function availabilityText(percent: number | null | undefined): string {
  return percent == null ? "no data" : formatPercent(percent);
}

/** A table's availability. The percentage leaves out unknown time, so that time is shown with it. */
export function Availability({ uptime }: { readonly uptime: UptimeJson | undefined }) {
  const unknownMs = uptime?.unknownMs ?? 0;
  return (
    <>
      {availabilityText(uptime?.percent)}
      {unknownMs > 0 && <small class="quiet unknown-time">{timeSpan(unknownMs)} unknown</small>}
    </>
  );
}

/** The title of a column of status bars: "Last 24 h". */
export function periodTitle(): string {
  return `Last ${period.value.replace("m", " min").replace("h", " h").replace("d", " days")}`;
}

export function StatusLegend() {
  return (
    <ul class="legend" aria-label="Legend of the status bars">
      {BAR_STATUSES.map(({ tone, label }) => (
        <li key={tone}>
          <span class="bars">
            <i class={tone} />
          </span>
          {label}
        </li>
      ))}
    </ul>
  );
}
