/**
 * The latency and lag of one node or cluster over 90 days, in a fixed number of bytes.
 *
 * Each resolution has a ring of points and a histogram for its step in progress. A sample enters only the finest
 * histogram. When a step ends, its percentiles become a point and its histogram is added to the next coarser one. So
 * every point has the percentiles of all its samples, not an average of percentiles.
 */
import { LATENCY_BUCKETS, fineCode, fineValue, lagCode } from "./log-scale.js";

export const SERIES_MINUTE_MS = 60_000;

export type Resolution = {
  /** The length of a step. It is a multiple of every finer step. */
  readonly minutes: number;
  /** The number of completed steps that are kept. */
  readonly steps: number;
  /** Byte offsets in a series. */
  readonly histogramAt: number;
  readonly pointsAt: number;
};

/** A step's percentiles as latency buckets, and its largest lag as a lag code. Null if there was no such sample. */
export type SeriesPoint = {
  /** Steps since the Unix epoch. */
  readonly step: number;
  readonly latency: { readonly p50: number; readonly p99: number } | null;
  readonly lag: number | null;
};

// A series starts with its current minute (4 bytes). A point is p50 + 1, p99 + 1 and the lag code; 0 means no data.
// A change to this layout needs a new version in measurements-file.ts.
const POINT_BYTES = 3;
const HISTOGRAM_BYTES = 2 * LATENCY_BUCKETS;

/** Finest first: 1 hour, 24 hours, 7 days and 90 days. */
export const RESOLUTIONS = layOut([
  { minutes: 1, steps: 60 },
  { minutes: 30, steps: 48 },
  { minutes: 180, steps: 56 },
  { minutes: 720, steps: 180 },
]);
const FINEST = RESOLUTIONS[0] as Resolution;

/** The finest histogram is last, and has exact counts: 16 bits for a node, and 32 bits for a cluster. */
export const SERIES_BYTES = {
  node: FINEST.histogramAt + HISTOGRAM_BYTES,
  cluster: FINEST.histogramAt + 2 * HISTOGRAM_BYTES,
} as const;

function layOut(sizes: readonly Pick<Resolution, "minutes" | "steps">[]): readonly Resolution[] {
  let end = 4;
  const placed = sizes.toReversed().map((size) => {
    const pointsAt = end;
    const histogramAt = pointsAt + (size.steps + 1) * POINT_BYTES;
    end = histogramAt + HISTOGRAM_BYTES;
    return { ...size, pointsAt, histogramAt };
  });
  return placed.reverse();
}

/** Shared by all series, so that ending a step allocates nothing. */
const scratch = new Float64Array(LATENCY_BUCKETS);

/** All times are minutes since the Unix epoch. */
export class Series {
  readonly #view: DataView;
  readonly #kind: keyof typeof SERIES_BYTES;

  /** @param view Zeroed memory, of which the series uses the first `SERIES_BYTES[kind]`. */
  constructor(view: DataView, kind: keyof typeof SERIES_BYTES) {
    this.#view = view;
    this.#kind = kind;
  }

  /** The series' memory, not a copy. */
  get bytes(): Uint8Array {
    return new Uint8Array(this.#view.buffer, this.#view.byteOffset, SERIES_BYTES[this.#kind]);
  }

  addLatency(minute: number, bucket: number): void {
    this.#moveTo(minute);
    const view = this.#view;
    if (this.#kind === "cluster") {
      const at = FINEST.histogramAt + 4 * bucket;
      view.setUint32(at, view.getUint32(at) + 1);
    } else {
      const at = FINEST.histogramAt + 2 * bucket;
      view.setUint16(at, Math.min(view.getUint16(at) + 1, 0xffff));
    }
  }

  addLag(minute: number, bytes: number): void {
    this.#moveTo(minute);
    const code = lagCode(bytes);
    for (const resolution of RESOLUTIONS) {
      const at = pointAt(resolution, stepOf(resolution, minute)) + 2;
      if (code > this.#view.getUint8(at)) this.#view.setUint8(at, code);
    }
  }

  /** Moves to `minute`, and brings the points of the steps in progress up to date. Call it before `point`. */
  refresh(minute: number): void {
    this.#moveTo(minute);
    scratch.fill(0);
    for (const resolution of RESOLUTIONS) {
      this.#addToScratch(resolution);
      this.#writePercentiles(resolution, stepOf(resolution, minute));
    }
  }

  /** Null if the step has no data. `step` must be the current one or one of the `resolution.steps` before it. */
  point(resolution: Resolution, step: number): SeriesPoint | null {
    const at = pointAt(resolution, step);
    const p50 = this.#view.getUint8(at);
    const lag = this.#view.getUint8(at + 2);
    if (p50 === 0 && lag === 0) return null;
    const latency = p50 === 0 ? null : { p50: p50 - 1, p99: this.#view.getUint8(at + 1) - 1 };
    return { step, latency, lag: lag === 0 ? null : lag };
  }

  #moveTo(minute: number): void {
    const before = this.#view.getUint32(0);
    if (minute === before) return;
    this.#view.setUint32(0, minute);
    scratch.fill(0);
    for (const resolution of RESOLUTIONS) {
      const [from, to] = [stepOf(resolution, before), stepOf(resolution, minute)];
      this.#addToScratch(resolution);
      if (from === to) return this.#storeScratch(resolution);
      this.#writePercentiles(resolution, from);
      this.#clearHistogram(resolution);
      // Forward, this clears the oldest points for reuse. If the clock was set back, it clears those in the future.
      const last = Math.max(from, to);
      const first = Math.max(Math.min(from, to) + 1, last - resolution.steps);
      for (let step = first; step <= last; step += 1) this.#clearPoint(resolution, step);
    }
  }

  #addToScratch(resolution: Resolution): void {
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket += 1)
      scratch[bucket] = (scratch[bucket] as number) + this.#count(resolution, bucket);
  }

  #count(resolution: Resolution, bucket: number): number {
    const { histogramAt } = resolution;
    if (resolution !== FINEST) return fineValue(this.#view.getUint16(histogramAt + 2 * bucket));
    return this.#kind === "cluster"
      ? this.#view.getUint32(histogramAt + 4 * bucket)
      : this.#view.getUint16(histogramAt + 2 * bucket);
  }

  #storeScratch({ histogramAt }: Resolution): void {
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket += 1) {
      const count = scratch[bucket] as number;
      if (count > 0) this.#view.setUint16(histogramAt + 2 * bucket, fineCode(count));
    }
  }

  #writePercentiles(resolution: Resolution, step: number): void {
    let total = 0;
    for (let bucket = 0; bucket < LATENCY_BUCKETS; bucket += 1) total += scratch[bucket] as number;
    if (total === 0) return;
    const at = pointAt(resolution, step);
    this.#view.setUint8(at, scratchBucketOfRank(total / 2) + 1);
    this.#view.setUint8(at + 1, scratchBucketOfRank((total * 99) / 100) + 1);
  }

  #clearHistogram(resolution: Resolution): void {
    const { histogramAt } = resolution;
    const end = resolution === FINEST ? SERIES_BYTES[this.#kind] : histogramAt + HISTOGRAM_BYTES;
    for (let at = histogramAt; at < end; at += 4) this.#view.setUint32(at, 0);
  }

  #clearPoint(resolution: Resolution, step: number): void {
    const at = pointAt(resolution, step);
    this.#view.setUint16(at, 0);
    this.#view.setUint8(at + 2, 0);
  }
}

export function stepOf({ minutes }: Resolution, minute: number): number {
  return Math.floor(minute / minutes);
}

function pointAt({ pointsAt, steps }: Resolution, step: number): number {
  return pointsAt + (step % (steps + 1)) * POINT_BYTES;
}

function scratchBucketOfRank(rank: number): number {
  let bucket = 0;
  for (let seen = scratch[0] as number; seen < rank; seen += scratch[bucket] as number) bucket += 1;
  return bucket;
}
