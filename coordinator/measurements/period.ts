/** Reads a period from a series: its points, and the percentiles of the whole period. */
import { DAY_MS } from "../../common/text/duration.js";
import { LATENCY_BUCKETS, bucketLatencyMs, codeLagBytes } from "./log-scale.js";
import { RESOLUTIONS, SERIES_MINUTE_MS, stepOf } from "./series.js";
import type { Resolution, Series, SeriesPoint } from "./series.js";

export const MEASURED_PERIOD_MAX_MS = 90 * DAY_MS;

/** A period that ends now, extended back to the start of its first step. */
export type MeasuredPeriod = {
  readonly resolution: Resolution;
  readonly stepMs: number;
  readonly firstStep: number;
  readonly lastStep: number;
};

export type LatencyPercentiles = { readonly latencyP50Ms?: number; readonly latencyP99Ms?: number };
export type MeasuredPoint = LatencyPercentiles & { readonly atMs: number; readonly lagBytes?: number };

/** Uses the finest resolution that covers the period. `lengthMs` is at most `MEASURED_PERIOD_MAX_MS`. */
export function periodEndingAt(nowMs: number, lengthMs: number): MeasuredPeriod {
  const resolution = RESOLUTIONS.find(
    ({ minutes, steps }) => lengthMs <= minutes * steps * SERIES_MINUTE_MS,
  ) as Resolution;
  const stepMs = resolution.minutes * SERIES_MINUTE_MS;
  const firstStep = Math.max(0, Math.floor((nowMs - lengthMs) / stepMs));
  return { resolution, stepMs, firstStep, lastStep: Math.floor(nowMs / stepMs) };
}

/** The steps with data, oldest first. The series must be refreshed. */
export function pointsIn(series: Series, period: MeasuredPeriod): MeasuredPoint[] {
  return storedPoints(series, period).map(({ step, latency, lag }) => ({
    atMs: step * period.stepMs,
    ...(latency === null ? {} : inMs(latency)),
    ...(lag === null ? {} : { lagBytes: codeLagBytes(lag) }),
  }));
}

type Buckets = NonNullable<SeriesPoint["latency"]>;
type Part = Buckets & { weight: number };

/**
 * The percentiles of a whole period. Completed steps keep no histogram, so this is an estimate: it covers the period
 * with the longest steps that fit, and mixes their distributions, weighted by their time with data.
 */
export function percentilesIn(series: Series, period: MeasuredPeriod): LatencyPercentiles {
  const { minutes } = period.resolution;
  const coarsestFirst = RESOLUTIONS.filter((each) => each.minutes >= minutes).reverse();
  const parts: Part[] = [];
  let partEndMinute = 0;
  for (const { step, latency } of storedPoints(series, period)) {
    if (latency === null) continue;
    const minute = step * minutes;
    if (minute >= partEndMinute) {
      const longest = coarsestFirst.find(
        (each) => stepOf(each, minute) * each.minutes >= period.firstStep * minutes,
      ) as Resolution;
      const longStep = stepOf(longest, minute);
      const { p50, p99 } = series.point(longest, longStep)?.latency ?? latency;
      parts.push({ p50, p99, weight: 0 });
      partEndMinute = (longStep + 1) * longest.minutes;
    }
    (parts.at(-1) as Part).weight += 1;
  }
  if (parts.length === 0) return {};
  return inMs({ p50: quantileOfMixture(parts, 0.5), p99: quantileOfMixture(parts, 0.99) });
}

function storedPoints(series: Series, { resolution, firstStep, lastStep }: MeasuredPeriod): SeriesPoint[] {
  const points: SeriesPoint[] = [];
  for (let step = firstStep; step <= lastStep; step += 1) {
    const point = series.point(resolution, step);
    if (point !== null) points.push(point);
  }
  return points;
}

/** The bucket that contains the quantile, found by bisection. */
function quantileOfMixture(parts: readonly Part[], quantile: number): number {
  const rank = quantile * parts.reduce((sum, { weight }) => sum + weight, 0);
  let [low, high] = [0, LATENCY_BUCKETS - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    const below = parts.reduce((sum, part) => sum + part.weight * shareUpTo(part, middle), 0);
    if (below >= rank) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The share of a part's samples up to the end of a bucket, in the log-logistic distribution with its percentiles. */
function shareUpTo({ p50, p99 }: Buckets, bucket: number): number {
  return 1 / (1 + 99 ** ((p50 - bucket - 0.5) / Math.max(p99 - p50, 0.25)));
}

function inMs({ p50, p99 }: Buckets): LatencyPercentiles {
  return { latencyP50Ms: bucketLatencyMs(p50), latencyP99Ms: bucketLatencyMs(p99) };
}
