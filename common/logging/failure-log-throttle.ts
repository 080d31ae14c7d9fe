import type { Clock } from "../async/clock.js";

export type FailureStreak = { readonly failedForMs: number; readonly attempts: number };

/** An ongoing failure is logged again at this interval, so that it still appears after a log rotation. */
const REMINDER_MS = 600_000;

/**
 * Decides when to log a repeatedly failing operation: at the first failure, when the reason changes, periodically while
 * it lasts, and at recovery.
 */
export class FailureLogThrottle {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #streak: { readonly atMs: number; attempts: number; reason: string; loggedAtMs: number } | null = null;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Records a failed attempt. Returns the streak so far if it should be logged, or else null. */
  failed(reason: string): FailureStreak | null {
    const nowMs = this.#clock.monotonicMs();
    this.#streak ??= { atMs: nowMs, attempts: 0, reason, loggedAtMs: -Infinity };
    this.#streak.attempts++;
    if (reason === this.#streak.reason && nowMs - this.#streak.loggedAtMs < REMINDER_MS) return null;
    this.#streak.reason = reason;
    this.#streak.loggedAtMs = nowMs;
    return { failedForMs: nowMs - this.#streak.atMs, attempts: this.#streak.attempts };
  }

  /** Records a success. Returns the failures that it ends, or null if there were none. */
  recovered(): FailureStreak | null {
    if (this.#streak === null) return null;
    const { atMs, attempts } = this.#streak;
    this.#streak = null;
    return { failedForMs: this.#clock.monotonicMs() - atMs, attempts };
  }
}

/** Like `FailureLogThrottle` without reminders: a failure is logged only if it differs from the previous one. */
export class RepeatFilter {
  #last: string | null = null;

  isNew(message: string): boolean {
    const isNew = message !== this.#last;
    this.#last = message;
    return isNew;
  }

  /** After a success, the same failure is new again. */
  reset(): void {
    this.#last = null;
  }
}
