/** The periods that charts can show. Pure. */
import { parseDuration } from "../../common/text/duration.js";

/** Each period, shortest first, with a number of status bars that makes one bar a round time. */
export const PERIOD_BARS = {
  "5m": 60,
  "15m": 60,
  "30m": 60,
  "1h": 60,
  "3h": 36,
  "6h": 36,
  "12h": 48,
  "24h": 48,
  "7d": 56,
  "30d": 60,
  "90d": 45,
} as const;
export type Period = keyof typeof PERIOD_BARS;
export const PERIODS = Object.keys(PERIOD_BARS) as readonly Period[];

const USUAL_PERIOD = "24h";
const ALWAYS_OFFERED: readonly Period[] = ["1h", USUAL_PERIOD, "7d", "30d", "90d"];

/** The period until the user chooses one: 24 hours, or the shortest that covers a younger history. */
export function periodForHistory(historyMs: number): Period {
  return PERIODS.find((each) => each === USUAL_PERIOD || parseDuration(each) >= historyMs) ?? USUAL_PERIOD;
}

/** The choices of the selector, which always include `current`. */
export function offeredPeriods(...current: readonly Period[]): readonly Period[] {
  return PERIODS.filter((each) => ALWAYS_OFFERED.includes(each) || current.includes(each));
}
