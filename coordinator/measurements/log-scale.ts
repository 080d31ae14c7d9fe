/** Logarithmic scales that store a wide range of values in one or two bytes, with a bounded relative error. */

/** Each bucket is about 10.5% wider than the previous one, so its middle is within 5% of all its values. */
const STEP = 0.1;
const MIDDLE = 2 / (1 + Math.exp(-STEP));

/** The buckets cover 0.05 ms to 18 s. A latency outside that range counts in the first or last bucket. */
export const LATENCY_BUCKETS = 128;
const LATENCY_MIN_MS = 0.05;

export function latencyBucket(latencyMs: number): number {
  const bucket = Math.floor(Math.log(latencyMs / LATENCY_MIN_MS) / STEP);
  return Math.max(0, Math.min(bucket, LATENCY_BUCKETS - 1));
}

/** The latency in milliseconds that represents a bucket. A fractional bucket lies between its neighbors. */
export function bucketLatencyMs(bucket: number): number {
  return Number((LATENCY_MIN_MS * Math.exp(bucket * STEP) * MIDDLE).toPrecision(4));
}

/** Encodes a lag of up to 100 GB as 1 to 255. A larger lag has a larger code, which leaves 0 for "unknown". */
export function lagCode(bytes: number): number {
  return bytes < 1 ? 1 : Math.min(2 + Math.floor(Math.log(bytes) / STEP), 255);
}

export function codeLagBytes(code: number): number {
  return code === 1 ? 0 : Math.round(Math.exp((code - 2) * STEP) * MIDDLE);
}

const FINE_CODES_PER_E = 2_048;

/** Encodes 0 to 10^13 in 16 bits, within 0.03%. Integers up to 2,000 are exact. */
export function fineCode(value: number): number {
  return Math.min(Math.round(Math.log1p(value) * FINE_CODES_PER_E), 0xffff);
}

export function fineValue(code: number): number {
  return code === 0 ? 0 : Math.round(Math.expm1(code / FINE_CODES_PER_E));
}
