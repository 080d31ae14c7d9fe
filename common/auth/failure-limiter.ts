const WINDOW_MS = 60_000;

type FailureLimits = { readonly perSource: number; readonly total: number };

/** Limits the failed attempts within any minute, such as guesses of a passphrase. */
export class FailureLimiter {
  readonly #limits: FailureLimits;
  /** The recent failures, oldest first. */
  #failures: readonly { readonly source: string; readonly atMs: number }[] = [];

  constructor(limits: FailureLimits) {
    this.#limits = limits;
  }

  /** How long `source` must wait before its next attempt. Zero if it may try now. */
  waitMs(source: string, nowMs: number): number {
    const recent = this.#failures.filter(({ atMs }) => nowMs - atMs < WINDOW_MS);
    this.#failures = recent;
    const own = recent.filter((each) => each.source === source);
    const { perSource, total } = this.#limits;
    const oldest = own.length >= perSource ? own[0] : recent.length >= total ? recent[0] : undefined;
    return oldest === undefined ? 0 : oldest.atMs + WINDOW_MS - nowMs;
  }

  add(source: string, nowMs: number): void {
    this.#failures = [...this.#failures, { source, atMs: nowMs }];
  }
}
