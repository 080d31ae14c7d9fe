import { Deadline } from "./deadline.js";

/** Time and timers, injected so that tests can control them. */
export interface Clock {
  /** Milliseconds on a monotonic clock. May be fractional. */
  monotonicMs(): number;
  /** Milliseconds since the Unix epoch. Use it for timestamps, never to measure a timeout. */
  wallMs(): number;
  /** Resolves after `durationMs`, or early and without an error when `signal` aborts. */
  sleep(durationMs: number, signal?: AbortSignal): Promise<void>;
  /** Calls `callback` once after `durationMs`; the returned function cancels. */
  after(durationMs: number, callback: () => void): () => void;
  /**
   * Like `after`, for a timeout that concludes that a peer is silent: stalls of this process extend it, within a bound,
   * and pending input is read first. Never for leases, fencing or other safety limits; see `deadline.ts`.
   */
  deadline(durationMs: number, onExpired: () => void): () => void;
}

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  sleep: (durationMs, signal) => sleepWith(systemClock, durationMs, signal),
  after: (durationMs, callback) => {
    const timer = setTimeout(callback, timerDelayMs(durationMs));
    return () => clearTimeout(timer);
  },
  deadline: (durationMs, onExpired) => new Deadline(systemClock, durationMs, onExpired).cancel,
};

/** Several times cheaper than `timers/promises` with a signal, which shows in an idle daemon's CPU time. */
export function sleepWith(
  clock: Pick<Clock, "after">,
  durationMs: number,
  signal?: AbortSignal,
): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const wake = (): void => {
      cancel();
      signal?.removeEventListener("abort", wake);
      resolve();
    };
    const cancel = clock.after(durationMs, wake);
    signal?.addEventListener("abort", wake);
  });
}

/** Callers pass the time until a deadline, which may be over. Node warns outside this range, and fires immediately above it. */
function timerDelayMs(durationMs: number): number {
  return durationMs > 0 ? Math.min(durationMs, 2 ** 31 - 1) : 0;
}
