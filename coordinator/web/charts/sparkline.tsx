import { timeRange } from "../text/time.js";
import type { TimeGrid } from "./series.js";
import { tooltipHandlers } from "./tooltip.js";

const [WIDTH, HEIGHT] = [88, 20];

type SparklineProps = {
  readonly label: string;
  readonly grid: TimeGrid;
  readonly values: readonly (number | null)[];
  readonly format: (value: number) => string;
};

/** A line that fits into a table cell. Its baseline is zero. */
export function Sparkline({ label, grid: { fromMs, stepMs }, values, format }: SparklineProps) {
  const highest = Math.max(0, ...values.map((value) => value ?? 0));
  const path = values.map((value, at) => {
    if (value === null) return "";
    const x = ((at + 0.5) / values.length) * WIDTH;
    const y = HEIGHT - 2 - (highest === 0 ? 0 : value / highest) * (HEIGHT - 4);
    // "h0" draws a dot, for a value without neighbours.
    return `${values[at - 1] == null ? "M" : "L"}${x.toFixed(1)} ${y.toFixed(1)}h0`;
  });
  const linesAt = (share: number): readonly string[] => {
    const at = Math.floor(share * values.length);
    const value = values[at];
    const range = timeRange(fromMs + at * stepMs, fromMs + (at + 1) * stepMs);
    return [range, `${label}: ${value == null ? "no data" : format(value)}`];
  };
  return (
    <svg
      class="sparkline"
      width={WIDTH}
      height={HEIGHT}
      role="img"
      aria-label={`${label}, highest ${format(highest)}`}
      {...tooltipHandlers(linesAt)}
    >
      <path class="baseline" d={`M0 ${HEIGHT - 0.5}H${WIDTH}`} />
      <path d={path.join("")} />
    </svg>
  );
}
