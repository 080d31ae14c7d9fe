/** A line of a log as people read it, on a terminal and on the page. */
export type LogWords = {
  readonly time: string;
  readonly level: string;
  /** What happened: `node state changed`. */
  readonly event: string;
  /** What varies, in the order of the line. */
  readonly fields: readonly (readonly [name: string, value: unknown])[];
};

/** Keys that every line has. */
const HEAD = new Set(["level", "time", "program", "part", "event"]);
/** What people tell contents apart by. */
const HASH_SHOWN = 12;

/** Null: no JSON object, so no line of ours. */
export function logWords(json: string): LogWords | null {
  const line = parse(json);
  if (line === null) return null;
  const { level, time, event } = line;
  return {
    time: String(time),
    level: typeof level === "string" ? level : "info",
    event: (typeof event === "string" ? event : fieldWords(event))
      .replaceAll(/[._]/g, " ")
      .replace(/^cut\b/, "decision"),
    fields: Object.entries(line).filter(
      ([key]) => !HEAD.has(key) && !(key === "level_" && "feature_level" in line),
    ),
  };
}

/** Bare where nothing can be misread; quoted like JSON otherwise, which also disarms control characters. */
export function fieldWords(value: unknown): string {
  if (typeof value === "string" && /^[0-9a-f]{64}$/.test(value)) return value.slice(0, HASH_SHOWN);
  if (typeof value === "number") return roundedNumber(value);
  if (Array.isArray(value)) return `[${value.map(fieldWords).join("; ")}]`;
  if (typeof value === "object" && value !== null) {
    return Object.entries(value)
      .map(([key, each]) => `${key}=${fieldWords(each)}`)
      .join(" ");
  }
  if (typeof value === "string" && /^[\p{L}\p{N}_.:/@%+[\]-]+$/u.test(value)) return value;
  return JSON.stringify(value) ?? "undefined";
}

/** Three significant digits, but never fewer than the integer part has: `1250`, `12.3`, `0.00457`. */
export function roundedNumber(value: number): string {
  return String(Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(3)));
}

function parse(json: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(json);
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : null;
  } catch {
    return null;
  }
}
