/** Lets a single consumer sleep until there is work. A `wake` that arrives while it is busy is not lost. */
export class Wakeup {
  #isSet = false;
  #resolve: (() => void) | null = null;

  wake(): void {
    this.#isSet = true;
    this.#resolve?.();
  }

  /** Resolves at the next `wake` or when `signal` aborts, or immediately if a `wake` is pending. */
  async wait(signal: AbortSignal): Promise<void> {
    if (!this.#isSet && !signal.aborted) {
      await new Promise<void>((resolve) => {
        this.#resolve = resolve;
        signal.addEventListener("abort", this.#abort, { once: true });
      });
      signal.removeEventListener("abort", this.#abort);
      this.#resolve = null;
    }
    this.#isSet = false;
  }

  readonly #abort = (): void => this.#resolve?.();
}
