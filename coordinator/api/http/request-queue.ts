import type { Socket } from "node:net";

/**
 * Starts one request per event loop turn, round-robin across connections. A connection can pipeline a thousand
 * requests, which must not delay other clients or the decision loop.
 */
export class FairRequestQueue {
  readonly #waiting = new Map<Pick<Socket, "destroyed">, (() => void)[]>();

  /** Resolves when the request may start. Never resolves if the connection is closed by then. */
  waitForTurn(connection: Pick<Socket, "destroyed">): Promise<void> {
    return new Promise((start) => {
      if (this.#waiting.size === 0) setImmediate(() => this.#next());
      const queue = this.#waiting.get(connection);
      if (queue === undefined) this.#waiting.set(connection, [start]);
      else queue.push(start);
    });
  }

  #next(): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    const [connection, [start, ...others]] = first;
    this.#waiting.delete(connection);
    if (!connection.destroyed) {
      if (others.length > 0) this.#waiting.set(connection, others);
      start?.();
    }
    if (this.#waiting.size > 0) setImmediate(() => this.#next());
  }
}
