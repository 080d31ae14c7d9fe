import { stalledMs } from "../../../../common/async/deadline.js";

/** The period that the percentile of the event loop delay covers. */
const WINDOW_MS = 10_000;
/** Stalls are brief while their total within the window is below this, and below TIMEOUT_SHARE of every timeout. */
const BRIEF_MAX_MS = 500;
const TIMEOUT_SHARE = 1 / 2;

/**
 * Tells a pause, as for a garbage collection or a fork, from overload. The percentile of the event loop delay cannot:
 * it has so few samples that one late timer determines it for the whole window.
 */
export class RecentStalls {
  #stalls: { readonly atMs: number; readonly durationMs: number }[] = [];

  onWake(lateMs: number, nowMs: number): void {
    const durationMs = stalledMs(lateMs, 0);
    if (durationMs > 0) this.#stalls.push({ atMs: nowMs, durationMs });
  }

  /** Whether a service that lost as much time as this process would still pass its check. Also drops old stalls. */
  areBrief(watches: Iterable<{ readonly config: { readonly timeoutMs: number } }>, nowMs: number): boolean {
    if (this.#stalls.length === 0) return true;
    this.#stalls = this.#stalls.filter(({ atMs }) => nowMs - atMs < WINDOW_MS);
    const totalMs = this.#stalls.reduce((sum, { durationMs }) => sum + durationMs, 0);
    for (const { config } of watches) if (totalMs >= config.timeoutMs * TIMEOUT_SHARE) return false;
    return totalMs < BRIEF_MAX_MS;
  }
}
