/**
 * Limits how often the loops of all clusters together query their servers. Without that, an event that concerns hundreds
 * of clusters would stall the leader until it lost its quorum, and all primaries their leases.
 */
import type { Clock } from "../../../common/async/clock.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";

/** Cycles per second. Each kind has its own budget, so clusters that work never delay those that do not. */
const RATES = {
  routine: { perSecond: 100, burst: 20 },
  urgent: { perSecond: 500, burst: 50 },
} as const;

/** With more clusters than this allows, their rests are longer. Confirmed writes rely on the servers' settings. */
const REST_ENDS_PER_SECOND = { plain: 2, confirmed: 10 } as const;

export type Urgency = keyof typeof RATES;

export class CyclePacer {
  readonly #clock: Clock;
  readonly #budgets = { routine: new TokenBucket(RATES.routine), urgent: new TokenBucket(RATES.urgent) };
  /** How many rests end in each second, by its start. */
  readonly #restEnds = new Map<number, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Reserves the end of a rest: the first whole second from `earliestMs` on that has room. The function releases it. */
  reserveRestEnd(
    earliestMs: number,
    writes: keyof typeof REST_ENDS_PER_SECOND,
  ): { readonly atMs: number; readonly release: () => void } {
    const count = (atMs: number): number => this.#restEnds.get(atMs) ?? 0;
    let atMs = Math.ceil(earliestMs / TIMING.secondMs) * TIMING.secondMs;
    while (count(atMs) >= REST_ENDS_PER_SECOND[writes]) atMs += TIMING.secondMs;
    this.#restEnds.set(atMs, count(atMs) + 1);
    const release = (): void => {
      if (count(atMs) > 1) this.#restEnds.set(atMs, count(atMs) - 1);
      else this.#restEnds.delete(atMs);
    };
    return { atMs, release };
  }

  /** Reserves a cycle, and returns the monotonic time at which it may start. */
  reserve(urgency: Urgency): number {
    const nowMs = this.#clock.monotonicMs();
    return nowMs + (this.#budgets[urgency].reserve(nowMs, Infinity) ?? 0);
  }
}
