/** Buckets per doubling, which gives a resolution of about 9%. */
const BUCKETS_PER_DOUBLING = 8;
const SMALLEST_MS = 0.125;
const BUCKETS = 160;
const WINDOW_SECONDS = 10;

/** Percentiles of recent durations in bounded memory, from one sparse histogram per second. */
export class RecentHistogram {
  /** Sample counts by bucket for each second of the window, oldest first. */
  readonly #seconds: { readonly second: number; readonly counts: Map<number, number> }[] = [];
  /** Their sums, which keep a percentile cheap: even an idle agent reads three per second. */
  readonly #totals = new Uint32Array(BUCKETS);
  #sampleCount = 0;

  add(valueMs: number, nowMs: number): void {
    const counts = this.#advanceTo(nowMs);
    const bucket = bucketOf(valueMs);
    counts.set(bucket, (counts.get(bucket) ?? 0) + 1);
    this.#addToTotals(bucket, 1);
  }

  /** The value in milliseconds that `share` (0 to 1) of the samples do not exceed. 0 without samples. */
  percentile(share: number, nowMs: number): number {
    this.#advanceTo(nowMs);
    let remaining = Math.ceil(this.#sampleCount * share);
    return upperBoundOf(this.#totals.findIndex((count) => (remaining -= count) <= 0));
  }

  /** Drops the seconds that have left the window, and returns the counts of the current one. */
  #advanceTo(nowMs: number): Map<number, number> {
    const second = Math.floor(nowMs / 1_000);
    const newest = this.#seconds.at(-1);
    if (newest !== undefined && newest.second >= second) return newest.counts;
    while ((this.#seconds[0]?.second ?? Infinity) <= second - WINDOW_SECONDS)
      this.#seconds.shift()?.counts.forEach((count, bucket) => this.#addToTotals(bucket, -count));
    const counts = new Map<number, number>();
    this.#seconds.push({ second, counts });
    return counts;
  }

  #addToTotals(bucket: number, count: number): void {
    this.#totals[bucket] = (this.#totals[bucket] ?? 0) + count;
    this.#sampleCount += count;
  }
}

function bucketOf(valueMs: number): number {
  if (!(valueMs > SMALLEST_MS)) return 0;
  return Math.min(BUCKETS - 1, 1 + Math.floor(Math.log2(valueMs / SMALLEST_MS) * BUCKETS_PER_DOUBLING));
}

function upperBoundOf(bucket: number): number {
  return bucket === 0 ? 0 : SMALLEST_MS * 2 ** (bucket / BUCKETS_PER_DOUBLING);
}
