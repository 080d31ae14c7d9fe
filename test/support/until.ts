import { setTimeout as delay } from "node:timers/promises";

/**
 * Looks until it sees what is awaited, and returns that; the limit is for machines that are busy.
 * @param look null and false: not yet.
 * @param what it is, or the words that tell at the end what was seen instead.
 * @throws Error with these words when it does not come within `limitMs`.
 */
export async function until<Seen>(
  look: () => Seen | Promise<Seen>,
  what: string | (() => string),
  limitMs = 60_000,
): Promise<Exclude<Seen, false | null>> {
  const startedMs = performance.now();
  for (;;) {
    const lookedMs = performance.now();
    const seen = await look();
    if (seen !== null && seen !== false) return seen as Exclude<Seen, false | null>;
    if (performance.now() - startedMs > limitMs)
      throw new Error(`Not within ${limitMs} ms: ${typeof what === "string" ? what : what()}`);
    await delay(pauseMs(performance.now() - startedMs, performance.now() - lookedMs));
  }
}

/**
 * Polling takes CPU time from what it waits for. The pause therefore grows with the time waited so far, and with the
 * cost of a poll: a call of duckctl costs the test and the coordinators about 25 ms.
 */
function pauseMs(waitedMs: number, pollMs: number): number {
  return Math.min(500, Math.max(5, waitedMs / 10, Math.min(250, 3 * pollMs)));
}
