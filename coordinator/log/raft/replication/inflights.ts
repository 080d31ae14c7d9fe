type Inflight = { readonly last: number; readonly bytes: number };

export type InflightLimits = { readonly maxMessages: number; readonly maxBytes: number };

/** The unacknowledged appends to one peer, oldest first. Limits how much is buffered for a slow peer. */
export class Inflights {
  readonly #limits: InflightLimits;
  #queue: Inflight[] = [];
  #bytes = 0;

  constructor(limits: InflightLimits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#queue.length;
  }

  /** The last message may exceed the byte limit, or a large entry could never be sent. */
  get isFull(): boolean {
    return this.#queue.length >= this.#limits.maxMessages || this.#bytes >= this.#limits.maxBytes;
  }

  /** Records a message whose last entry has index `last`. */
  add(last: number, bytes: number): void {
    this.#queue.push({ last, bytes });
    this.#bytes += bytes;
  }

  /** Releases the messages that the peer has acknowledged up to index `match`. */
  freeUpTo(match: number): void {
    const firstUnacked = this.#queue.findIndex((inflight) => inflight.last > match);
    const freed = this.#queue.splice(0, firstUnacked === -1 ? this.#queue.length : firstUnacked);
    for (const { bytes } of freed) this.#bytes -= bytes;
  }

  clear(): void {
    this.#queue = [];
    this.#bytes = 0;
  }
}
