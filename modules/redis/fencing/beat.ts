import type { Clock } from "../../../common/async/clock.js";
import { nextRoundMs } from "../../../common/async/repeat.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";

/** One server may be polled without a pause. Each further one lengthens the pause of all by this much. */
const SPIN_SHARE_MS = 4 * TIMING.spinMs;

/** The checks that start in one turn of the event loop. More would delay lease renewals and health checks. */
const CHECKS_PER_TURN = 25;

/** However many servers there are, a lease lasts for this many polls of each. */
const POLLS_PER_LEASE_MIN = 4;

/** The longest time between two polls that a lease depends on. */
export function pollGapMs(leaseMs: number, beatMs: number = TIMING.heartbeatMs): number {
  return Math.max(1, Math.floor(leaseMs / POLLS_PER_LEASE_MIN / beatMs)) * beatMs;
}

/** `TIMING.lateMs` for a resting agent. */
const RESTING_LATE_MS = 1.5 * TIMING.restingBeatMs;

/** Paces the fencers of one agent. They share a timer, because waking the process costs more than checking a server. */
export class Beat {
  /** The shortest lease among the agent's clusters, as the leader last stated it. */
  shortestLeaseMs = 0;
  readonly #clock: Clock;
  #waiting = new Set<() => void>();
  #isArmed = false;
  #count = 0;
  #places = 0;
  /** The time of the pending beat. */
  #atMs = -Infinity;
  /** The time of the last beat. */
  #lastMs = -Infinity;
  #mayRest = false;
  /** When the leader last allowed a rest. */
  #restedMs = -Infinity;
  /** Wall time minus monotonic time. */
  #wallOffsetMs = 0;
  #cancel: () => void = () => undefined;
  /** The checks that are due, oldest first. */
  readonly #checks = new Set<() => void>();
  #isStartingChecks = false;
  readonly #spinning = new Set<object>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get nextAtMs(): number {
    if (this.#isArmed) return this.#atMs;
    // A timer may fire a moment early.
    const afterMs = Math.max(this.#clock.monotonicMs(), this.#lastMs + TIMING.spinMs);
    // Resting agents beat at the same wall times, so that the leader confirms their leases together.
    const offsetMs = this.isResting ? this.#wallOffsetMs : 0;
    return nextRoundMs(afterMs + offsetMs, this.intervalMs) - offsetMs;
  }

  /** A rest ends when the leader says so, or does not respond. */
  get isResting(): boolean {
    return this.#mayRest && this.#clock.monotonicMs() - this.#restedMs < RESTING_LATE_MS;
  }

  get intervalMs(): number {
    return this.isResting ? TIMING.restingBeatMs : TIMING.heartbeatMs;
  }

  /** A response that is older than this has not been renewed in time. The last beat of a rest is still a long one. */
  get lateMs(): number {
    const sinceMs = this.#clock.monotonicMs() - this.#restedMs;
    return sinceMs < RESTING_LATE_MS + TIMING.restingBeatMs ? RESTING_LATE_MS : TIMING.lateMs;
  }

  /** The most beats between two polls of a server that just works. */
  get beatsPerPollMax(): number {
    const { intervalMs } = this;
    return Math.floor(Math.min(TIMING.secondMs, pollGapMs(this.shortestLeaseMs, intervalMs)) / intervalMs);
  }

  /** Call it for each of the leader's responses. */
  allowRest(mayRest: boolean): void {
    this.#mayRest = mayRest;
    if (!mayRest) return;
    this.#restedMs = this.#clock.monotonicMs();
    const offsetMs = Math.round(this.#clock.wallMs() - this.#restedMs);
    if (Math.abs(offsetMs - this.#wallOffsetMs) > 2 * TIMING.spinMs) this.#wallOffsetMs = offsetMs;
  }

  /** A number for `onNextTurn`. */
  takePlace(): number {
    return this.#places++;
  }

  /** Calls back once, at `nextAtMs`. The returned function cancels. */
  onNext(callback: () => void): () => void {
    if (!this.#isArmed) this.#arm();
    const waiting = this.#waiting.add(callback);
    return () => {
      waiting.delete(callback);
      if (this.#waiting.size > 0) return;
      this.#cancel();
      this.#isArmed = false;
    };
  }

  /**
   * Like `onNext`, for a check of a server. It may start later, because the checks of many servers take turns.
   * @param place The server's number, which decides in which of every `beats` beats it is checked.
   */
  onNextTurn(start: () => void, place: number, beats: number): () => void {
    const onBeat = (): void => {
      if ((this.#count + place) % beats === 0) this.#checks.add(start);
      else cancel = this.onNext(onBeat);
    };
    let cancel = this.onNext(onBeat);
    return () => {
      cancel();
      this.#checks.delete(start);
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
      this.#lastMs = this.#atMs;
      this.#count++;
      for (const callback of due) callback();
      if (!this.#isStartingChecks) this.#startChecks();
    });
  }

  #startChecks(): void {
    let count = 0;
    for (const start of this.#checks) {
      if (count++ === CHECKS_PER_TURN) break;
      this.#checks.delete(start);
      start();
    }
    this.#isStartingChecks = this.#checks.size > 0;
    if (this.#isStartingChecks) this.#clock.after(TIMING.spinMs, () => this.#startChecks());
  }
}
