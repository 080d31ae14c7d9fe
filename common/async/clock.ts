import { setTimeout as delay } from "node:timers/promises";
import { Deadline } from "./deadline.js";

/** Time as an argument, so that a test chooses it. */
export interface Clock {
  /** Milliseconds of a clock that only grows and knows no wall time; fractions allowed. */
  monotonicMs(): number;
  /** Milliseconds since the Unix epoch; for stamps that people read, never for deciding. */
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
  sleep: async (durationMs, signal) => {
    try {
      await delay(durationMs, undefined, signal === undefined ? {} : { signal });
    } catch (thrown) {
      if (signal?.aborted !== true) throw thrown;
    }
  },
  after: (durationMs, callback) => {
    const timer = setTimeout(callback, durationMs);
    return () => clearTimeout(timer);
  },
  deadline: (durationMs, onExpired) => new Deadline(systemClock, durationMs, onExpired).cancel,
};
