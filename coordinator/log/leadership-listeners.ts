import type { Logger } from "../../common/logging/logger.js";
import type { Leadership } from "./replicated-log.js";

type Listener = (leadership: Leadership) => void;

/** Notifies subscribers of leadership changes. A listener that throws does not affect the log. */
export class LeadershipListeners {
  readonly #logger: Logger;
  readonly #listeners = new Set<Listener>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Returns a function that unsubscribes. */
  add(listener: Listener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Listeners run in a microtask, after the current Raft step, so they can safely call the log. */
  announce(leadership: Leadership): void {
    for (const listener of this.#listeners) queueMicrotask(() => this.#notify(listener, leadership));
  }

  #notify(listener: Listener, leadership: Leadership): void {
    if (!this.#listeners.has(listener)) return;
    try {
      listener(leadership);
    } catch (error) {
      this.#logger.error("raft.listener_failed", { error });
    }
  }
}
