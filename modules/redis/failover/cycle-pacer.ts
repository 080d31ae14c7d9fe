/**
 * Limits how often the loops of all clusters together query their servers. Without that, an event that concerns hundreds
 * of clusters would stall the leader until it lost its quorum, and all primaries their leases.
 */
import type { Clock } from "../../../common/async/clock.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";
import type { RateLimit } from "../../../common/async/rate-limit.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";

/** Cycles per second. Each kind has its own budget, so clusters that work never delay those that do not. */
const RATES = {
  routine: { perSecond: 100, burst: 20 },
  urgent: { perSecond: 500, burst: 50 },
} as const;

/** With more clusters than this allows, their rests are longer. Confirmed writes rely on the servers' settings. */
const REST_ENDS_PER_SECOND = { plain: 2, confirmed: 10 } as const;

export type Urgency = keyof typeof RATES;

export type Turn = {
  /** Null until the cycle may start. Then the time that it had to wait, without any stall of this process. */
  waitedMs: number | null;
  readonly cancel: () => void;
};

export class CyclePacer {
  readonly #queues: Readonly<Record<Urgency, CycleQueue>>;
  /** How many rests end in each second, by its start. */
  readonly #restEnds = new Map<number, number>();

  constructor(clock: Clock) {
    this.#queues = {
      routine: new CycleQueue(clock, RATES.routine),
      urgent: new CycleQueue(clock, RATES.urgent),
    };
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

  /** Requests a cycle. `onTurn` is called only if it has to wait. */
  request(urgency: Urgency, onTurn: () => void): Turn {
    return this.#queues[urgency].join(onTurn);
  }
}

/**
 * Starts waiting cycles in order. Start times are not reserved, because all cycles that became due during a stall would
 * start together and prolong it.
 */
class CycleQueue {
  readonly #clock: Clock;
  readonly #budget: TokenBucket;
  readonly #waiting = new Set<() => void>();
  readonly #pauseMs: number;
  /** How many cycles have started after a wait. */
  #started = 0;
  #isPausing = false;

  constructor(clock: Clock, limit: RateLimit) {
    this.#clock = clock;
    this.#budget = new TokenBucket(limit);
    this.#pauseMs = TIMING.secondMs / limit.perSecond;
  }

  join(onTurn: () => void): Turn {
    const startedBefore = this.#started;
    const start = (): void => {
      turn.waitedMs = (++this.#started - startedBefore) * this.#pauseMs;
      onTurn();
    };
    const turn: Turn = { waitedMs: null, cancel: () => void this.#waiting.delete(start) };
    if (this.#waiting.size === 0 && this.#budget.take(this.#clock.monotonicMs())) turn.waitedMs = 0;
    else this.#waiting.add(start);
    this.#pause();
    return turn;
  }

  #pause(): void {
    if (this.#isPausing || this.#waiting.size === 0) return;
    this.#isPausing = true;
    this.#clock.after(this.#pauseMs, () => {
      this.#isPausing = false;
      for (const start of this.#waiting) {
        if (!this.#budget.take(this.#clock.monotonicMs())) break;
        this.#waiting.delete(start);
        start();
      }
      this.#pause();
    });
  }
}
