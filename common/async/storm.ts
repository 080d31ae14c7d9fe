import type { Clock } from "./clock.js";
import { TokenBucket } from "./rate-limit.js";

const RATE = { perSecond: 20, burst: 100 };
/** A storm outlasts its arrivals, because their work does: new nodes enter rotation only after their first checks. */
const LASTS_MS = 15_000;

/** Detects that many agents arrive together, so that routine work can give way to them. */
export class Storm {
  readonly #clock: Clock;
  readonly #arrivals = new TokenBucket(RATE);
  #endsAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isActive(): boolean {
    return this.#clock.monotonicMs() < this.#endsAtMs;
  }

  recordArrival(): void {
    const nowMs = this.#clock.monotonicMs();
    if (!this.#arrivals.take(nowMs)) this.#endsAtMs = nowMs + LASTS_MS;
  }
}
