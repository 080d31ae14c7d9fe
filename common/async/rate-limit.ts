export type RateLimit = { readonly perSecond: number; readonly burst: number };

/**
 * A token bucket that starts with `burst` tokens and refills at `perSecond`, up to `burst`.
 * Pure: the caller passes the time of a monotonic clock.
 */
export class TokenBucket {
  /** The caller may replace the limit. The bucket keeps its tokens, up to the new `burst`. */
  limit: RateLimit;
  /** Negative while reservations or charges exceed the refill. */
  #tokens = 0;
  #refilledAtMs = Number.NEGATIVE_INFINITY;

  constructor(limit: RateLimit) {
    this.limit = limit;
  }

  /** Refills the bucket up to `nowMs`, and returns the tokens left, including fractions. */
  available(nowMs: number): number {
    const { perSecond, burst } = this.limit;
    this.#tokens = Math.min(burst, this.#tokens + ((nowMs - this.#refilledAtMs) * perSecond) / 1_000);
    this.#refilledAtMs = nowMs;
    return this.#tokens;
  }

  /** Takes a token if one is available now. */
  take(nowMs: number): boolean {
    return this.reserve(nowMs, 0) !== null;
  }

  /** Reserves the next token and returns the wait for it. Null, and no reservation, if the wait exceeds `waitMaxMs`. */
  reserve(nowMs: number, waitMaxMs: number): number | null {
    const waitMs = (Math.max(0, 1 - this.available(nowMs)) * 1_000) / this.limit.perSecond;
    if (waitMs > waitMaxMs) return null;
    this.#tokens--;
    return waitMs;
  }

  /** Takes `count` tokens even if fewer are available. */
  charge(nowMs: number, count: number): void {
    this.#tokens = this.available(nowMs) - count;
  }
}
