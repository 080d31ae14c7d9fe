import type { Clock } from "./clock.js";
import { Broadcast } from "./broadcast.js";

/** A kind of state that a module keeps current on the agents that subscribe to it. */
export class AgentTopic {
  readonly #subscribers = new Set<() => void>();
  readonly #broadcast: Broadcast<() => void>;
  readonly #onChange: (listener: () => void) => () => void;
  #unsubscribe: (() => void) | null = null;

  /**
   * @param onChange Subscribes to changes of the state. It is not called until an agent needs the topic.
   * @param pauseMinMs The pause between two rounds of updates.
   */
  constructor(clock: Clock, onChange: (listener: () => void) => () => void, pauseMinMs?: () => number) {
    this.#onChange = onChange;
    this.#broadcast = new Broadcast(
      clock,
      () => this.#subscribers,
      (send) => send(),
      pauseMinMs,
    );
  }

  /** Calls `send` after changes, until the stream ends. */
  subscribe({ ended }: { readonly ended: AbortSignal }, send: () => void): void {
    this.#unsubscribe ??= this.#onChange(() => this.#broadcast.send());
    this.#subscribers.add(send);
    ended.addEventListener("abort", () => this.#subscribers.delete(send), { once: true });
  }

  close(): void {
    this.#broadcast.close();
    this.#unsubscribe?.();
  }
}
