/** Beyond this distance from now, a time without its date is ambiguous. */
const SAME_DAY_MS = 12 * 3_600_000;

/** Formats Unix milliseconds as `19:24:05 UTC`, with the date unless it is close to `nowMs`. */
export function formatUtcTime(atMs: number, nowMs: number): string {
  const [day = "", time = ""] = new Date(atMs).toISOString().split("T");
  const text = `${time.slice(0, 8)} UTC`;
  return Math.abs(nowMs - atMs) < SAME_DAY_MS ? text : `${day} ${text}`;
}

/** Rounds down like `formatUtcTime`, so that a timestamp computed from an age does not jitter. */
export function floorToSecond(atMs: number): number {
  return Math.floor(atMs / 1_000) * 1_000;
}
