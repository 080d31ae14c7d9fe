import parseLibraryDuration from "parse-duration";
import { ClusterduckError } from "../errors.js";

export type DurationLimits = {
  readonly minMs: number;
  readonly maxMs: number;
};

const [SECOND_MS, MINUTE_MS, HOUR_MS] = [1_000, 60_000, 3_600_000];
export const DAY_MS = 24 * HOUR_MS;
const UNITS = [
  { ms: DAY_MS, compact: "d", spaced: " day" },
  { ms: HOUR_MS, compact: "h", spaced: " h" },
  { ms: MINUTE_MS, compact: "m", spaced: " min" },
  { ms: SECOND_MS, compact: "s", spaced: " s" },
  { ms: 1, compact: "ms", spaced: " ms" },
] as const;

/** Ten years. A longer duration is almost certainly a wrong unit. */
export const LONGEST_DURATION_MS = 3_650 * DAY_MS;
const ANY_DURATION: DurationLimits = { minMs: 0, maxMs: LONGEST_DURATION_MS };

// The library ignores unknown text ("1h or so" would be 1h), so the whole text is validated first.
const UNIT = "(?:ms|milliseconds?|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?)";
const NUMBER = String.raw`\d{1,15}(?:\.\d{1,9})?`;
const DURATION = new RegExp(
  `^${NUMBER}(?:${UNIT}(?: ?${NUMBER}${UNIT})*| ${UNIT}(?: ${NUMBER} ?${UNIT})*)?$`,
  "i",
);

/**
 * Parses `500ms`, `10s`, `1m30s`, `1.5h` or `2d` into whole milliseconds. A bare number is milliseconds.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function parseDuration(value: string | number, limits: DurationLimits = ANY_DURATION): number {
  const parsed = typeof value === "number" ? value : parseText(value.trim());
  if (parsed === null || !Number.isFinite(parsed)) {
    throw invalid(value, "is not a duration: use a value such as 500ms, 10s, 1m30s or 2h");
  }
  const durationMs = Math.round(parsed);
  if (durationMs < 0) throw invalid(value, "is negative");
  if (durationMs < limits.minMs) {
    const unit =
      durationMs > 0 && !Number.isNaN(Number(value)) ? " (a number without a unit is milliseconds)" : "";
    throw invalid(value, `is too short: the minimum is ${formatDuration(limits.minMs)}${unit}`);
  }
  if (durationMs > limits.maxMs)
    throw invalid(value, `is too long: the maximum is ${formatDuration(limits.maxMs)}`);
  return durationMs;
}

/** The shortest exact text: `1m30s`, `250ms`, `2d`. `parseDuration` reads it back. Fractions of a millisecond are rounded. */
export function formatDuration(durationMs: number): string {
  const roundedMs = Math.round(durationMs);
  return roundedMs < 0 ? `-${formatDuration(-roundedMs)}` : formatUnits(roundedMs, "compact", UNITS.length);
}

/** Only the largest unit: `4s`, `2m`, `5d`. */
export function formatLargestUnit(durationMs: number): string {
  return formatUnits(durationMs, "compact", 1);
}

/** The two largest units in whole seconds, for tables: `4s`, `2m10s`, `5d2h`. A negative age, from clock skew, is `0s`. */
export function formatAge(ageMs: number): string {
  return formatUnits(ageMs - (ageMs % SECOND_MS), "compact", 2);
}

/** The two largest units in whole seconds, for sentences: `50 s`, `4 h 36 min`. From a week on only days: `12 days`. */
export function formatSpan(spanMs: number): string {
  return formatUnits(spanMs - (spanMs % SECOND_MS), "spaced", spanMs >= 7 * DAY_MS ? 1 : 2);
}

/** Like `formatSpan`, but precise for short durations: `23 ms`, `2.4 s`, `3 min 5 s`. */
export function formatOutage(outageMs: number): string {
  const roundedMs = Math.round(outageMs);
  if (roundedMs < SECOND_MS) return `${roundedMs} ms`;
  return roundedMs < MINUTE_MS ? `${(roundedMs / SECOND_MS).toFixed(1)} s` : formatSpan(roundedMs);
}

/** For the time left until an expiry. Rounded down to days from two days on, and to hours from two hours on. */
export function formatRoughDuration(durationMs: number): string {
  const finestMs = durationMs >= MINUTE_MS ? MINUTE_MS : SECOND_MS;
  const unitMs = [DAY_MS, HOUR_MS].find((each) => durationMs >= 2 * each) ?? finestMs;
  return formatDuration(Math.floor(durationMs / unitMs) * unitMs);
}

/** Uses `precision` adjacent units from the largest that fits, omits those that are zero and drops the remainder. */
function formatUnits(durationMs: number, style: "compact" | "spaced", precision: number): string {
  const largest = UNITS.findIndex(({ ms }) => durationMs >= ms);
  if (largest === -1) return style === "compact" ? "0s" : "0 s";
  let restMs = durationMs;
  const parts: string[] = [];
  for (const unit of UNITS.slice(largest, largest + precision)) {
    const count = Math.floor(restMs / unit.ms);
    restMs -= count * unit.ms;
    if (count > 0) parts.push(`${count}${unit[style]}${unit[style] === " day" && count > 1 ? "s" : ""}`);
  }
  return parts.join(style === "compact" ? "" : " ");
}

/**
 * A warning for a duration without a unit that was probably meant as seconds; otherwise null.
 * @param plausibleFromMs Values from here on are accepted as milliseconds, except whole minutes such as 300 or 3600.
 */
export function bareNumberAdvice(text: string, plausibleFromMs = 100): string | null {
  if (!/^\d{1,15}(\.\d{1,9})?$/.test(text.trim())) return null;
  const value = Number(text);
  const isWholeMinutes = value % 60 === 0 && value % 500 !== 0;
  if (value === 0 || (value >= plausibleFromMs && !isWholeMinutes)) return null;
  return `a number without a unit is milliseconds: did you mean ${value}s? If not, write ${value}ms`;
}

function parseText(text: string): number | null {
  // A leading minus is let through so that the message can say "negative" rather than "not a duration".
  const isNegative = text.startsWith("-");
  const magnitude = isNegative ? text.slice(1) : text;
  if (!DURATION.test(magnitude)) return null;
  const parsed = parseLibraryDuration(magnitude);
  return parsed === undefined || parsed === null ? null : isNegative ? -Math.max(parsed, 1) : parsed;
}

function invalid(value: string | number, problem: string): ClusterduckError {
  return new ClusterduckError("INVALID_ARGUMENT", `${JSON.stringify(value)} ${problem}`);
}
