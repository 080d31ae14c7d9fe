import { readFileSync } from "node:fs";
import { tryOr } from "../errors.js";

const SAMPLE_MS = 500;
/** A shorter wait delays nothing that matters, however little the process has run. */
const WAIT_MIN_MS = 100;
/** Waiting twice as long as running is still normal on a busy host. */
const NORMAL_WAIT_RATIO = 2;
const FACTOR_MAX = 5;
/** The waits come in bursts, so the factor halves only after this long. A longer time would delay elections after a start. */
const HALF_LIFE_MS = 3_000;

/** How long the main thread has run, and how long it has waited for a core. A stopped process does neither. */
export type SchedulerTimes = { readonly runMs: number; readonly waitMs: number };

/**
 * Returns a function that tells by how much to extend timeouts, from 1 to 5, because this host is short of CPU time.
 * It is 1 where the kernel does not report that.
 */
export function watchStarvation(
  clock: { monotonicMs(): number },
  read: () => SchedulerTimes = readSchedulerTimes,
): () => number {
  let last = { ...read(), atMs: clock.monotonicMs() };
  let factor = 1;
  return () => {
    const atMs = clock.monotonicMs();
    if (atMs - last.atMs < SAMPLE_MS) return factor;
    const { runMs, waitMs } = read();
    const waitedMs = waitMs - last.waitMs;
    const ratio = waitedMs < WAIT_MIN_MS ? 0 : waitedMs / Math.max(1, runMs - last.runMs);
    const fading = factor * 0.5 ** ((atMs - last.atMs) / HALF_LIFE_MS);
    factor = Math.min(FACTOR_MAX, Math.max(1, fading, ratio / NORMAL_WAIT_RATIO));
    last = { runMs, waitMs, atMs };
    return factor;
  };
}

function readSchedulerTimes(): SchedulerTimes {
  const text = tryOr(() => readFileSync("/proc/self/schedstat", "utf8"), "");
  const [runNs = 0, waitNs = 0] = text.split(" ").map(Number);
  return { runMs: runNs / 1e6, waitMs: waitNs / 1e6 };
}
