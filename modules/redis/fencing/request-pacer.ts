import type { Clock } from "../../../common/async/clock.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";

/** Enough for the steps of one failover, which then waits for none of them. */
const BURST = 8;
/** The time between further requests, for each server that a request reports on. */
const GAP_PER_SERVER_MS = 0.5;

/**
 * Paces the lease requests that changes cause. Every coordinator visits all of an agent's servers for each request, so the
 * changes of a mass failure must share their requests. The periodic renewal never waits.
 */
export class RequestPacer {
  readonly #clock: Clock;
  readonly #send: (isResting: boolean) => void;
  readonly #budget = new TokenBucket({ perSecond: 1_000, burst: BURST });
  #cancel: (() => void) | null = null;

  constructor(clock: Clock, send: (isResting: boolean) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  request(serverCount: number): void {
    if (this.#cancel !== null) return;
    const nowMs = this.#clock.monotonicMs();
    this.#budget.limit = { perSecond: 1_000 / (GAP_PER_SERVER_MS * Math.max(1, serverCount)), burst: BURST };
    const waitMs = this.#budget.reserve(nowMs, Infinity) ?? 0;
    if (waitMs > 0) this.#cancel = this.#clock.after(waitMs, () => this.sendNow());
    else this.sendNow();
  }

  sendNow(isResting = false): void {
    const hasChange = this.#cancel !== null;
    this.#cancel?.();
    this.#cancel = null;
    this.#send(isResting && !hasChange);
  }
}
