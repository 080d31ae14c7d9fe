/** The subscribers of one kind of notification. They are called synchronously, in the order in which they subscribed. */
export class Listeners<Value = void> {
  readonly #listeners = new Set<(value: Value) => void>();

  /** Returns a function that unsubscribes. */
  readonly add = (listener: (value: Value) => void): (() => void) => {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  };

  /** @param onError Receives a listener's error, and the other listeners still run. Without it, the error is thrown. */
  notify(value: Value, onError?: (thrown: unknown) => void): void {
    for (const listener of this.#listeners) {
      try {
        listener(value);
      } catch (thrown) {
        if (onError === undefined) throw thrown;
        onError(thrown);
      }
    }
  }
}
