import { formatSpan } from "../../../common/text/duration.js";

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

/** A period for a chart's tooltip: "5 Mar, 03:00 to 03:30". */
export function timeRange(fromMs: number, untilMs: number): string {
  const [from, until] = [new Date(fromMs), new Date(untilMs)];
  const unit = untilMs - fromMs < MINUTE_MS ? "medium" : "short";
  const time = (date: Date): string => date.toLocaleTimeString("en-GB", { timeStyle: unit });
  const untilDay = dayOf(from) === dayOf(until) ? "" : `${dayOf(until)}, `;
  return `${dayOf(from)}, ${time(from)} to ${untilDay}${time(until)}`;
}

/** A label of a time axis: the date at local midnight, otherwise the time of day. */
export function axisTime(atMs: number): string {
  const date = new Date(atMs);
  const isMidnight = date.getHours() === 0 && date.getMinutes() === 0;
  return isMidnight ? dayOf(date) : date.toLocaleTimeString("en-GB", { timeStyle: "short" });
}

function dayOf(date: Date): string {
  return date.toLocaleDateString("en-GB", { day: "numeric", month: "short" });
}

/** A check latency with two significant digits: "0.42 ms", "12 ms", "1.5 s". */
export function latencyText(ms: number): string {
  return ms < 995 ? `${Number(ms.toPrecision(2))} ms` : `${Number((ms / 1_000).toPrecision(2))} s`;
}
