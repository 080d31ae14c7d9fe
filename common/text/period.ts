import { ClusterduckError, messageOf, invalidArgument } from "../errors.js";
import { LONGEST_DURATION_MS, parseDuration } from "./duration.js";

const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?)(Z|[+-]\d\d:\d\d)?)?$/i;
const LOOKS_LIKE_TIME = /^\d{4}-/;
const TIME_EXAMPLES = "2026-03-01 or 2026-03-01T14:30:00Z";

/**
 * Parses the period of a report. `since` is a time, or a duration before the end. `until` is a time, or empty for now.
 * A period that reaches into the future ends now.
 * @throws ClusterduckError INVALID_ARGUMENT
 */
export function parsePeriod(
  { since, until }: { readonly since: string; readonly until: string },
  nowMs: number,
): { readonly fromMs: number; readonly untilMs: number } {
  const endMs = until === "" ? nowMs : parseTime("until", until);
  const fromMs = LOOKS_LIKE_TIME.test(since) ? parseTime("since", since) : endMs - parseLength(since);
  const untilMs = Math.min(endMs, nowMs);
  if (fromMs < untilMs) return { fromMs, untilMs };
  const problem =
    fromMs >= nowMs ? "in the future" : `not before its end at ${new Date(untilMs).toISOString()}`;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid period: it starts at ${new Date(fromMs).toISOString()}, which is ${problem}`,
  );
}

function parseLength(text: string): number {
  try {
    return parseDuration(text, { minMs: 1_000, maxMs: LONGEST_DURATION_MS });
  } catch (thrown) {
    throw new ClusterduckError("INVALID_ARGUMENT", `Invalid since: ${messageOf(thrown)}`, {
      hint: `Use a duration such as 24h or 30d, or a time such as ${TIME_EXAMPLES}`,
    });
  }
}

/** Reads an RFC 3339 time. The time of day and the zone are optional, and default to midnight and UTC. */
function parseTime(name: string, text: string): number {
  const [, day = "", time = "00:00", zone = "Z"] = TIME.exec(text) ?? [];
  const atMs = day === "" ? NaN : Date.parse(`${day}T${time}${zone.toUpperCase()}`);
  // Date.parse reads February 30 as a day in March.
  if (atMs >= 0 && new Date(day).toISOString().startsWith(day)) return atMs;
  throw invalidArgument(`${name} ${JSON.stringify(text)}`, `a time such as ${TIME_EXAMPLES}`);
}
