/** Exponential backoff. Pure: the caller counts the failures, supplies the randomness and waits. */
import type { Random } from "./random.js";

/** The delay is `firstMs` after the first failure. Each further one multiplies it by `factor` (default 2), up to `maxMs`. */
export type Backoff = { readonly firstMs: number; readonly maxMs: number; readonly factor?: number };

/** `jitter` is the range of a random factor, applied after `maxMs`, that keeps clients from retrying in step. */
export type JitteredBackoff = Backoff & { readonly jitter: readonly [min: number, max: number] };

/** The delay after `failures` consecutive failures. A count below 1 is treated as 1. */
export function backoffMs({ firstMs, maxMs, factor = 2 }: Backoff, failures: number): number {
  return Math.min(maxMs, firstMs * factor ** Math.max(0, failures - 1));
}

export function jitteredBackoffMs(backoff: JitteredBackoff, failures: number, random: Random): number {
  const [min, max] = backoff.jitter;
  return backoffMs(backoff, failures) * (min + (max - min) * random());
}
