import { Listeners } from "../async/listeners.js";
import { Wakeup } from "../async/wakeup.js";

/** The limit for all lines together, in characters. A line that lists thousands of nodes is long. */
const SIZE_MAX = 1_000_000;
const LINES_MAX = 500;

/** Buffers the latest log lines. The coordinator serves them over gRPC and HTTP. */
export class LogTail {
  #lines: string[] = [];
  #size = 0;
  readonly #subscribers = new Listeners<string>();
  /** Subscribes to new lines. The returned function unsubscribes. */
  readonly follow = this.#subscribers.add;

  /** Buffers a line and passes it to the subscribers. @param line JSON, with or without its newline. */
  add(line: string): void {
    const text = line.trimEnd();
    this.#lines.push(text);
    this.#size += text.length;
    while (this.#lines.length > LINES_MAX || this.#size > SIZE_MAX)
      this.#size -= this.#lines.shift()?.length ?? 0;
    this.#subscribers.notify(text);
  }

  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Yields the buffered lines, then new ones, until `signal` aborts or the reader falls too far behind. */
  async *read(signal: AbortSignal): AsyncGenerator<string> {
    const queue = [...this.#lines];
    const wakeup = new Wakeup();
    const unsubscribe = this.follow((line) => {
      queue.push(line);
      wakeup.wake();
    });
    try {
      while (!signal.aborted && queue.length <= 2 * LINES_MAX) {
        const line = queue.shift();
        if (line !== undefined) yield line;
        else await wakeup.wait(signal);
      }
    } finally {
      unsubscribe();
    }
  }
}
