/**
 * Limits how often the loops of all clusters together query their servers. Without that, an event that concerns hundreds
 * of clusters would stall the leader until it lost its quorum, and all primaries their leases.
 */
import type { Clock } from "../../common/async/clock.js";
import { TokenBucket } from "../../common/async/rate-limit.js";

/** Cycles per second. Each kind has its own budget, so clusters that work never delay those that do not. */
const RATES = {
  routine: { perSecond: 100, burst: 20 },
  urgent: { perSecond: 500, burst: 50 },
} as const;

export type Urgency = keyof typeof RATES;

export class CyclePacer {
  readonly #clock: Clock;
  readonly #budgets = { routine: new TokenBucket(RATES.routine), urgent: new TokenBucket(RATES.urgent) };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Reserves a cycle, and returns the monotonic time at which it may start. */
  reserve(urgency: Urgency): number {
    const nowMs = this.#clock.monotonicMs();
    return nowMs + (this.#budgets[urgency].reserve(nowMs, Infinity) ?? 0);
  }
}
