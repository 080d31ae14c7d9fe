/** Buckets per doubling, which gives a resolution of about 9%. */
const BUCKETS_PER_DOUBLING = 8;
const SMALLEST_MS = 0.125;
const BUCKETS = 160;
const WINDOW_SECONDS = 10;

/** Percentiles of recent durations in constant memory, from a ring with one histogram per second. */
export class RecentHistogram {
  readonly #histograms = Array.from({ length: WINDOW_SECONDS }, () => new Uint32Array(BUCKETS));
  /** The second that each histogram belongs to. */
  readonly #stamps = Array.from({ length: WINDOW_SECONDS }, () => -1);

  add(valueMs: number, nowMs: number): void {
    const second = Math.floor(nowMs / 1_000);
    const slot = second % WINDOW_SECONDS;
    const counts = this.#histograms[slot] as Uint32Array;
    if (this.#stamps[slot] !== second) {
      counts.fill(0);
      this.#stamps[slot] = second;
    }
    const bucket = bucketOf(valueMs);
    counts[bucket] = (counts[bucket] ?? 0) + 1;
  }

  /** The value in milliseconds that `share` (0 to 1) of the samples do not exceed. 0 without samples. */
  percentile(share: number, nowMs: number): number {
    const oldestSecond = Math.floor(nowMs / 1_000) - WINDOW_SECONDS + 1;
    const fresh = this.#histograms.filter((_, slot) => (this.#stamps[slot] ?? -1) >= oldestSecond);
    let total = 0;
    for (const counts of fresh) for (const count of counts) total += count;
    if (total === 0) return 0;
    let remaining = Math.ceil(total * share);
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      for (const counts of fresh) remaining -= counts[bucket] ?? 0;
      if (remaining <= 0) return upperBoundOf(bucket);
    }
    return upperBoundOf(BUCKETS - 1);
  }
}

function bucketOf(valueMs: number): number {
  if (!(valueMs > SMALLEST_MS)) return 0;
  return Math.min(BUCKETS - 1, 1 + Math.floor(Math.log2(valueMs / SMALLEST_MS) * BUCKETS_PER_DOUBLING));
}

function upperBoundOf(bucket: number): number {
  return bucket === 0 ? 0 : SMALLEST_MS * 2 ** (bucket / BUCKETS_PER_DOUBLING);
}
