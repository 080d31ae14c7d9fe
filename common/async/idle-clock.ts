import { sleepWith } from "./clock.js";
import type { Clock } from "./clock.js";
import { nextRoundMs } from "./repeat.js";

/** How long after a change timers stay punctual. Its consequences, such as the end of a grace period, follow within that time. */
const ACTIVE_MS = 10_000;
const IDLE_ROUND_MS = 5_000;

type Timer = { readonly atMs: number; readonly callback: () => void; cancel: () => void };

/**
 * The clock of housekeeping that polls, and finds nothing to do while nothing changes. Its timers then wait for the next
 * multiple of five seconds, so never use it for a timeout or to detect a failure.
 */
export class IdleClock implements Clock {
  readonly #base: Clock;
  readonly #postponed = new Set<Timer>();
  #activeUntilMs: number;

  constructor(base: Clock) {
    this.#base = base;
    this.#activeUntilMs = base.monotonicMs() + ACTIVE_MS;
  }

  /** Something has changed, so timers are punctual for a while, including those that are already set. */
  readonly wake = (): void => {
    const nowMs = this.#base.monotonicMs();
    this.#activeUntilMs = nowMs + ACTIVE_MS;
    for (const timer of this.#postponed) {
      timer.cancel();
      timer.cancel = this.#base.after(Math.max(0, timer.atMs - nowMs), timer.callback);
    }
    this.#postponed.clear();
  };

  readonly monotonicMs = (): number => this.#base.monotonicMs();
  readonly wallMs = (): number => this.#base.wallMs();
  readonly deadline: Clock["deadline"] = (durationMs, onExpired) =>
    this.#base.deadline(durationMs, onExpired);

  readonly after = (durationMs: number, callback: () => void): (() => void) => {
    const nowMs = this.#base.monotonicMs();
    if (nowMs < this.#activeUntilMs) return this.#base.after(durationMs, callback);
    const atMs = nowMs + durationMs;
    // A periodic task aims at a round time, and may overshoot it by a fraction of a millisecond.
    const cancel = this.#base.after(Math.ceil(nextRoundMs(atMs - 2, IDLE_ROUND_MS) - nowMs), () => {
      this.#postponed.delete(timer);
      callback();
    });
    const timer: Timer = { atMs, callback, cancel };
    this.#postponed.add(timer);
    return () => {
      this.#postponed.delete(timer);
      timer.cancel();
    };
  };

  readonly sleep = (durationMs: number, signal?: AbortSignal): Promise<void> =>
    sleepWith(this, durationMs, signal);
}
