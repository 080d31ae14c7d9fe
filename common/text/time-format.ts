/** Past which a time of day alone would be taken for another day's, milliseconds. */
const SAME_DAY_MS = 12 * 3_600_000;

/** A moment as people say it now: `19:24:05 UTC`, with the day where that could be misread. Unix milliseconds. */
export function timeWords(atMs: number, nowMs: number): string {
  const [day = "", time = ""] = new Date(atMs).toISOString().split("T");
  const words = `${time.slice(0, 8)} UTC`;
  return Math.abs(nowMs - atMs) < SAME_DAY_MS ? words : `${day} ${words}`;
}

/**
 * A moment that is made from an age, in whole seconds: otherwise it would never stand still. Cut off as every time of day
 * is, so that the same moment reads alike everywhere. Milliseconds.
 */
export function wholeSecond(atMs: number): number {
  return Math.floor(atMs / 1_000) * 1_000;
}
