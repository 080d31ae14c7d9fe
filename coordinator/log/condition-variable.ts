import type { Clock } from "../../common/async/clock.js";

type Waiter = { readonly isTrue: () => boolean; readonly resolve: (isTrue: boolean) => void };

/** Lets callers wait for a condition without polling. The owner of the state calls `check` after each change. */
export class ConditionVariable {
  readonly #clock: Clock;
  readonly #waiters = new Set<Waiter>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves with true once `isTrue` holds, or with false after `timeoutMs` or `close`. */
  async until(isTrue: () => boolean, timeoutMs: number): Promise<boolean> {
    if (isTrue()) return true;
    if (this.#isClosed) return false;
    return new Promise((settle) => {
      const cancel = this.#clock.deadline(timeoutMs, () => waiter.resolve(isTrue()));
      const waiter: Waiter = {
        isTrue,
        resolve: (value) => {
          cancel();
          this.#waiters.delete(waiter);
          settle(value);
        },
      };
      this.#waiters.add(waiter);
    });
  }

  check(): void {
    for (const waiter of this.#waiters) if (waiter.isTrue()) waiter.resolve(true);
  }

  /** Settles all waiters. Call it when the state is final. */
  close(): void {
    this.#isClosed = true;
    for (const waiter of this.#waiters) waiter.resolve(waiter.isTrue());
  }
}
