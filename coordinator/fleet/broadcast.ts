import type { Clock } from "../../common/async/clock.js";

/** Told without a break, which takes some milliseconds. */
const AT_ONCE = 200;
/** Between two rounds, in lengths of the first of them, and at the most in milliseconds. */
const RESTS = 4;
const REST_MAX_MS = 5_000;

/**
 * Tells everybody that something has changed: a few at once, thousands in turns. What changes meanwhile is told in one more
 * round, after a rest, so that a fleet in which much happens leaves time for deciding.
 */
export class Broadcast<Listener> {
  readonly #clock: Clock;
  readonly #everybody: () => Iterable<Listener>;
  readonly #tell: (listener: Listener) => void;
  #cancel: (() => void) | null = null;
  #hasNews = false;

  constructor(clock: Clock, everybody: () => Iterable<Listener>, tell: (listener: Listener) => void) {
    this.#clock = clock;
    this.#everybody = everybody;
    this.#tell = tell;
  }

  send(): void {
    this.#hasNews = this.#cancel !== null;
    if (!this.#hasNews) this.#goOn([...this.#everybody()], this.#clock.monotonicMs());
  }

  close(): void {
    this.#cancel?.();
  }

  #goOn(waiting: Listener[], beganMs: number): void {
    for (const listener of waiting.splice(0, AT_ONCE)) this.#tell(listener);
    if (waiting.length > 0) this.#after(0, () => this.#goOn(waiting, beganMs));
    else if (this.#hasNews)
      this.#after(Math.min(REST_MAX_MS, RESTS * (this.#clock.monotonicMs() - beganMs)), () => this.send());
  }

  #after(restMs: number, then: () => void): void {
    this.#cancel = this.#clock.after(restMs, () => {
      this.#cancel = null;
      then();
    });
  }
}
