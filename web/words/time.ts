import { formatSpan } from "../../common/text/duration.js";

const MINUTE_MS = 60_000;

/** As one would say it: "4 h 36 min", "3 min", "0.2 s". Nobody reads seconds that run. */
export function duration(ms: number): string {
  if (ms < 100) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 1_000) return `${(ms / 1_000).toFixed(1)} s`;
  return formatSpan(ms < MINUTE_MS ? ms : ms - (ms % MINUTE_MS));
}

/** Of day, where it was today; else with the day. */
export function clockTime(iso: string, nowMs: number): string {
  const date = new Date(iso);
  const time = date.toLocaleTimeString("en-GB");
  const isToday = date.toDateString() === new Date(nowMs).toDateString();
  return isToday
    ? time
    : `${date.toLocaleDateString("en-GB", { weekday: "short", day: "numeric", month: "short" })} ${time}`;
}

/** Between two moments, with its sign: "+0.15 s", "−14 ms". */
export function offset(ms: number): string {
  return `${ms < 0 ? "−" : "+"}${duration(Math.abs(ms))}`;
}
