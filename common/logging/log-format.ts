import { tryOr } from "../errors.js";
import { sanitize } from "../text/sanitize.js";

/** A JSON log line prepared for display in a terminal or the web UI. */
export type ParsedLogLine = {
  readonly time: string;
  readonly level: string;
  /** What happened: `node state changed`. */
  readonly event: string;
  /** The other fields, in their original order. */
  readonly fields: readonly (readonly [name: string, value: unknown])[];
};

/** The logger's own keys. A field with one of these names gets a trailing underscore. */
export const STANDARD_KEYS = new Set(["level", "time", "program", "part", "event"]);
/** Hashes are shortened to this many digits. */
const HASH_DIGITS = 12;

/** Parses a JSON log line for display. Null if it is not a JSON object. */
export function parseLogLine(json: string): ParsedLogLine | null {
  const line = tryOr(() => JSON.parse(json) as Record<string, unknown> | null, null);
  if (typeof line !== "object" || line === null) return null;
  const { level, time, event } = line;
  return {
    time: String(time),
    level: typeof level === "string" ? level : "info",
    event: (typeof event === "string" ? event : formatLogField(event))
      .replaceAll(/[._]/g, " ")
      .replace(/^cut\b/, "decision"),
    fields: Object.entries(line).filter(
      ([key]) => !STANDARD_KEYS.has(key) && !(key === "level_" && "feature_level" in line),
    ),
  };
}

/** Simple strings are printed bare. Others are quoted as JSON, with control characters escaped. */
export function formatLogField(value: unknown): string {
  if (typeof value === "string" && /^[0-9a-f]{64}$/.test(value)) return value.slice(0, HASH_DIGITS);
  if (typeof value === "number") return roundedNumber(value);
  if (Array.isArray(value)) return `[${value.map(formatLogField).join("; ")}]`;
  if (typeof value === "object" && value !== null) {
    return Object.entries(value)
      .map(([key, each]) => `${formatLogField(key)}=${formatLogField(each)}`)
      .join(" ");
  }
  if (typeof value === "string" && /^[\p{L}\p{N}_.:/@%+[\]-]+$/u.test(value)) return value;
  return sanitize(JSON.stringify(value) ?? "undefined", { hasColours: false });
}

/** Three significant digits, but never fewer than the integer part has: `1250`, `12.3`, `0.00457`. */
export function roundedNumber(value: number): string {
  return String(Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(3)));
}
