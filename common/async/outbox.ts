/** Builds the next message of a lane, or returns null if the lane has nothing to send. */
type Lane<Message> = () => Message | null;

/**
 * The sending side of a stream. Each kind of message has a lane, and a lane with a lower rank, or else an earlier one, has
 * priority. A message is built only when the consumer requests it, so a slow peer gets newer state instead of a longer queue.
 */
export class Outbox<Message> {
  readonly #lanes: { readonly take: Lane<Message>; readonly rank: number }[] = [];
  /** Resumes the consumer, if it waits for a message. */
  #resume: (() => void) | null = null;
  #isPaused: boolean;
  #isEnding = false;

  constructor({ isPaused = false } = {}) {
    this.#isPaused = isPaused;
  }

  /** While the outbox is paused, its lanes keep their content and send nothing. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  set isPaused(isPaused: boolean) {
    this.#isPaused = isPaused;
    this.#wake();
  }

  /** Adds a lane whose content the caller stores. Call the returned function when there is new content. */
  addLane(take: Lane<Message>, rank = 0): () => void {
    this.#lanes.splice(this.#lanes.findLastIndex((lane) => lane.rank <= rank) + 1, 0, { take, rank });
    return this.#wake;
  }

  /** Adds a lane with one message. The returned function marks it as due; calls before it is sent are coalesced. */
  addFlag(build: Lane<Message>, rank = 0): () => void {
    let isDue = false;
    this.addLane(() => {
      if (!isDue) return null;
      isDue = false;
      return build();
    }, rank);
    return () => {
      isDue = true;
      this.#wake();
    };
  }

  /** Adds a lane with one message per key. A newer value replaces the unsent one and keeps its place in the queue. */
  addKeyed<Value>(encode: (value: Value) => Message, rank = 0): KeyedLane<Value> {
    const unsent = new Map<string, Value>();
    this.addLane(() => {
      for (const [key, value] of unsent) {
        unsent.delete(key);
        return encode(value);
      }
      return null;
    }, rank);
    const set = (key: string, value: Value): void => {
      unsent.set(key, value);
      this.#wake();
    };
    return { set, unsent };
  }

  /** Ends `messages` as soon as there is nothing to send. */
  end(): void {
    this.#isEnding = true;
    this.#wake();
  }

  /** Yields messages to one consumer until `signal` aborts. `handshake` is sent first, even while paused. */
  async *messages(signal: AbortSignal, handshake?: () => Message): AsyncGenerator<Message> {
    if (handshake !== undefined) yield handshake();
    // One listener for the whole stream, because adding one costs more than sending a small message.
    signal.addEventListener("abort", this.#wake);
    try {
      while (!signal.aborted) {
        // Created first, because building a message can make an earlier lane due.
        const woken = new Promise<void>((resolve) => (this.#resume = resolve));
        const message = this.#isPaused ? null : this.#next();
        if (message !== null) yield message;
        else if (this.#isEnding) return;
        else await woken;
      }
    } finally {
      signal.removeEventListener("abort", this.#wake);
    }
  }

  readonly #wake = (): void => {
    this.#resume?.();
    this.#resume = null;
  };

  #next(): Message | null {
    for (const { take } of this.#lanes) {
      const message = take();
      if (message !== null) return message;
    }
    return null;
  }
}

/** Adds lanes by the name of their message, so that one table holds the priorities of the core and of all modules. */
export class NamedLanes<Message, Name> {
  readonly #outbox: Outbox<Message>;
  readonly #priorities: readonly Name[];

  /** @param priorities Highest first. A message that is not listed comes last. */
  constructor(outbox: Outbox<Message>, priorities: readonly Name[]) {
    this.#outbox = outbox;
    this.#priorities = priorities;
  }

  addLane(name: Name, take: Lane<Message>): () => void {
    return this.#outbox.addLane(take, this.#rankOf(name));
  }

  addFlag(name: Name, build: Lane<Message>): () => void {
    return this.#outbox.addFlag(build, this.#rankOf(name));
  }

  addKeyed<Value>(name: Name, encode: (value: Value) => Message): KeyedLane<Value> {
    return this.#outbox.addKeyed(encode, this.#rankOf(name));
  }

  #rankOf(name: Name): number {
    return this.#priorities.includes(name) ? this.#priorities.indexOf(name) : this.#priorities.length;
  }
}

export type KeyedLane<Value> = {
  set(key: string, value: Value): void;
  readonly unsent: ReadonlyMap<string, Value>;
};
