/** Keeps the last `limit` bytes of a process's output. */
export class OutputTail {
  readonly #limit: number;
  #chunks: Buffer[] = [];
  #size = 0;
  #isTruncated = false;

  constructor(limit: number) {
    this.#limit = limit;
  }

  append(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#size += chunk.length;
    // Trimming only at twice the limit keeps the cost per byte constant.
    if (this.#size > 2 * this.#limit) this.#trim();
  }

  /** The retained output. It starts with a line `[...]` if earlier output was dropped. */
  text(): string {
    this.#trim();
    const text = Buffer.concat(this.#chunks).toString("utf8");
    return this.#isTruncated ? `[...]\n${text.replace(/^�+/, "")}` : text;
  }

  #trim(): void {
    if (this.#size <= this.#limit) return;
    const joined = Buffer.concat(this.#chunks);
    const tail = Buffer.from(joined.subarray(joined.length - this.#limit));
    this.#chunks = [tail];
    this.#size = tail.length;
    this.#isTruncated = true;
  }
}
