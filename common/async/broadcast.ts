import type { Clock } from "./clock.js";

/** The number of listeners notified before yielding to the event loop. A batch takes a few milliseconds. */
const BATCH_SIZE = 200;
/** The pause after a round, as a multiple of that round's duration. */
const PAUSE_FACTOR = 4;
const PAUSE_MAX_MS = 5_000;

/**
 * Notifies all listeners of a change, in batches. Changes during a round are coalesced into one more round after a
 * pause, so that a busy fleet leaves the coordinator time to make decisions.
 */
export class Broadcast<Listener> {
  readonly #clock: Clock;
  readonly #listeners: () => Iterable<Listener>;
  readonly #notify: (listener: Listener) => void;
  readonly #pauseMinMs: () => number;
  #cancel: (() => void) | null = null;
  #needsAnotherRound = false;

  /** @param pauseMinMs The pause after the round that has just ended, even if nothing changed during it. */
  constructor(
    clock: Clock,
    listeners: () => Iterable<Listener>,
    notify: (listener: Listener) => void,
    pauseMinMs = () => 0,
  ) {
    this.#clock = clock;
    this.#pauseMinMs = pauseMinMs;
    this.#listeners = listeners;
    this.#notify = notify;
  }

  send(): void {
    this.#needsAnotherRound = this.#cancel !== null;
    if (!this.#needsAnotherRound) this.#sendBatch([...this.#listeners()], this.#clock.monotonicMs());
  }

  close(): void {
    this.#cancel?.();
  }

  #sendBatch(waiting: Listener[], startedMs: number): void {
    for (const listener of waiting.splice(0, BATCH_SIZE)) this.#notify(listener);
    if (waiting.length > 0) return this.#after(0, () => this.#sendBatch(waiting, startedMs));
    const pauseMinMs = this.#pauseMinMs();
    if (!this.#needsAnotherRound && pauseMinMs === 0) return;
    const pauseMs = Math.max(pauseMinMs, PAUSE_FACTOR * (this.#clock.monotonicMs() - startedMs));
    this.#after(Math.min(PAUSE_MAX_MS, pauseMs), () => {
      if (this.#needsAnotherRound) this.send();
    });
  }

  #after(delayMs: number, callback: () => void): void {
    this.#cancel = this.#clock.after(delayMs, () => {
      this.#cancel = null;
      callback();
    });
  }
}
