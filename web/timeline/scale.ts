/** A logarithmic time axis. It shows the last minute in detail and the whole day, without a range selector. */
const DAY_MS = 86_400_000;
const HOUR_MS = 3_600_000;
const LINEAR_RANGE_MS = 20_000;

export type Scale = {
  readonly spanMs: number;
  /** The horizontal position for an age, from 0 (oldest) to 1 (now). */
  readonly at: (ageMs: number) => number;
  readonly ticks: readonly { readonly ageMs: number; readonly label: string }[];
};

const TICKS = [
  { ageMs: DAY_MS, label: "1 day" },
  { ageMs: 6 * HOUR_MS, label: "6 h" },
  { ageMs: HOUR_MS, label: "1 h" },
  { ageMs: 600_000, label: "10 min" },
  { ageMs: 60_000, label: "1 min" },
  { ageMs: 0, label: "now" },
];

export const LAST_DAY = scaleOf(DAY_MS);
/** For narrow screens. */
export const LAST_HOUR = scaleOf(HOUR_MS);

function scaleOf(spanMs: number): Scale {
  const logSpan = Math.log1p(spanMs / LINEAR_RANGE_MS);
  return {
    spanMs,
    at: (ageMs) => 1 - Math.log1p(Math.min(Math.max(ageMs, 0), spanMs) / LINEAR_RANGE_MS) / logSpan,
    ticks: TICKS.filter(({ ageMs }) => ageMs <= spanMs),
  };
}
