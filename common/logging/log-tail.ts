/** Characters of all lines together: one that names thousands of nodes is long. */
const SIZE_MAX = 1_000_000;
const LINES_MAX = 500;

/** The newest lines of a program's log, for whoever follows it from elsewhere. */
export class LogTail {
  #lines: string[] = [];
  #size = 0;
  readonly #followers = new Set<(line: string) => void>();

  /** @param line JSON, with or without its newline. */
  add(line: string): void {
    const text = line.trimEnd();
    this.#lines.push(text);
    this.#size += text.length;
    while (this.#lines.length > LINES_MAX || this.#size > SIZE_MAX)
      this.#size -= this.#lines.shift()?.length ?? 0;
    for (const take of this.#followers) take(text);
  }

  get lines(): readonly string[] {
    return this.#lines;
  }

  /** The lines that there are, then each new one, until `signal` aborts or its reader has fallen too far behind. */
  async *read(signal: AbortSignal): AsyncGenerator<string> {
    const waiting = [...this.#lines];
    let wake: () => void = () => undefined;
    const end = this.follow((line) => {
      waiting.push(line);
      wake();
    });
    signal.addEventListener("abort", () => wake(), { once: true });
    try {
      while (!signal.aborted && waiting.length <= 2 * LINES_MAX) {
        const line = waiting.shift();
        if (line !== undefined) yield line;
        else await new Promise<void>((resolve) => (wake = resolve));
      }
    } finally {
      end();
    }
  }

  /** Each new line, until the returned function is called. */
  follow(take: (line: string) => void): () => void {
    this.#followers.add(take);
    return () => void this.#followers.delete(take);
  }
}
