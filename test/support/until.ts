import { setTimeout as delay } from "node:timers/promises";

/**
 * Polls until the result is neither null nor false, and returns it. The default limit allows for busy machines.
 * @param what Describes the awaited condition. A function is called at the timeout, so it can report the last state.
 * @throws Error with that description after `limitMs`.
 */
export async function until<Value>(
  poll: () => Value | Promise<Value>,
  what: string | (() => string),
  limitMs = 60_000,
): Promise<Exclude<Value, false | null>> {
  const startedMs = performance.now();
  for (;;) {
    const polledMs = performance.now();
    const value = await poll();
    if (value !== null && value !== false) return value as Exclude<Value, false | null>;
    if (performance.now() - startedMs > limitMs)
      throw new Error(`Not within ${limitMs} ms: ${typeof what === "string" ? what : what()}`);
    await delay(pauseMs(performance.now() - startedMs, performance.now() - polledMs));
  }
}

/**
 * Polling takes CPU time from what it waits for. The pause therefore grows with the time waited so far, and with the
 * cost of a poll: a call of duckctl costs the test and the coordinators about 25 ms.
 */
function pauseMs(waitedMs: number, pollMs: number): number {
  return Math.min(500, Math.max(5, waitedMs / 10, Math.min(400, 5 * pollMs)));
}
