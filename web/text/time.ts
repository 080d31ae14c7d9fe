import { formatSpan } from "../../common/text/duration.js";

const MINUTE_MS = 60_000;

/** Formats a duration: "4 h 36 min", "3 min", "0.2 s". Drops seconds after a minute, so the text rarely changes. */
export function timeSpan(ms: number): string {
  if (ms < 100) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 1_000) return `${(ms / 1_000).toFixed(1)} s`;
  return formatSpan(ms < MINUTE_MS ? ms : ms - (ms % MINUTE_MS));
}

/** The local time of day, with the date unless it is today. */
export function clockTime(iso: string, nowMs: number): string {
  const date = new Date(iso);
  const time = date.toLocaleTimeString("en-GB");
  const isToday = date.toDateString() === new Date(nowMs).toDateString();
  return isToday
    ? time
    : `${date.toLocaleDateString("en-GB", { weekday: "short", day: "numeric", month: "short" })} ${time}`;
}

/** A signed time difference: "+0.2 s", "−14 ms". */
export function timeOffset(ms: number): string {
  return `${ms < 0 ? "−" : "+"}${timeSpan(Math.abs(ms))}`;
}
