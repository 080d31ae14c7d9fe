import type { Clock } from "../../common/async/clock.js";
import { TIMING } from "../../common/model/failover-timing.js";

/** One server may be polled without a pause. Each further one lengthens the pause of all by this much. */
const SPIN_SHARE_MS = 4 * TIMING.spinMs;

/** Paces the fencers of one agent. They share a timer, because waking the process costs more than checking a server. */
export class Beat {
  readonly #clock: Clock;
  #waiting = new Set<() => void>();
  #isArmed = false;
  /** The time of the pending beat, or else of the last one. */
  #atMs = -Infinity;
  #cancel: () => void = () => undefined;
  readonly #spinning = new Set<object>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get nextAtMs(): number {
    if (this.#isArmed) return this.#atMs;
    // A timer may fire a moment early.
    const afterMs = Math.max(this.#clock.monotonicMs(), this.#atMs);
    return (Math.floor(afterMs / TIMING.heartbeatMs) + 1) * TIMING.heartbeatMs;
  }

  /** Calls back once, at `nextAtMs`. The returned function cancels. */
  onNext(callback: () => void): () => void {
    if (!this.#isArmed) this.#arm();
    const waiting = this.#waiting.add(callback);
    return () => {
      waiting.delete(callback);
      if (this.#waiting.size > 0) return;
      this.#cancel();
      if (this.#isArmed) this.#atMs -= TIMING.heartbeatMs;
      this.#isArmed = false;
    };
  }

  /**
   * The pause of a fencer that wants to poll its server every `wantedMs`. Null stands for the next beat. The polls of
   * all servers together are limited, or a mass failure would leave no time to renew the leases of the others.
   */
  pauseOf(fencer: object, wantedMs: number | null): number | null {
    if (wantedMs === null) this.#spinning.delete(fencer);
    else this.#spinning.add(fencer);
    const pauseMs = Math.max(wantedMs ?? Infinity, (this.#spinning.size - 1) * SPIN_SHARE_MS);
    return pauseMs < TIMING.heartbeatMs ? pauseMs : null;
  }

  #arm(): void {
    this.#atMs = this.nextAtMs;
    this.#isArmed = true;
    this.#cancel = this.#clock.after(Math.ceil(this.#atMs - this.#clock.monotonicMs()), () => {
      const due = this.#waiting;
      this.#waiting = new Set();
      this.#isArmed = false;
      for (const callback of due) callback();
    });
  }
}
