/** Tells a down node that fails requests from one that still serves them, because its check is wrong or it is slow. Pure. */
import type { RequestEvidence } from "../../../common/model/requests.js";
import { errorRate } from "./error-rates.js";
import { REPORT_SKEW_MS } from "./peer-comparison.js";
import { sumOfSamples } from "./request-history.js";
import type { RequestSample } from "./request-history.js";

/** The checks have failed already, and the proxies soon skip the node, so a few requests must do. */
const FAILURES_MIN = 2;
/** A run of failures must be less likely than this at the node's usual error rate. */
const CHANCE_MAX = 0.01;

/**
 * The requests that have failed or stay unanswered since the node's last success. Null if they are too few.
 * @param refutations How often a success has disproved this finding recently. Each time, it needs more requests.
 */
export function latestFailures(
  samples: readonly RequestSample[],
  refutations: number,
  nowMs: number,
): RequestEvidence | null {
  const lastSuccess = samples.findLastIndex(({ succeeded }) => succeeded > 0);
  const usual = sumOfSamples(samples.slice(0, Math.max(0, lastSuccess)));
  const usualRate = errorRate({ requests: usual.succeeded + usual.failed, failed: usual.failed });
  if (nowMs - (samples[Math.max(0, lastSuccess)]?.atMs ?? nowMs) < REPORT_SKEW_MS) return null;
  // The order within the sample of the last success is unknown, so it counts only if failures prevail.
  for (const latest of [samples.slice(lastSuccess + 1), samples.slice(Math.max(0, lastSuccess))]) {
    const sum = sumOfSamples(latest);
    const failed = Math.max(sum.failed + sum.unreached, sum.sent - sum.succeeded);
    const run = failed - sum.succeeded;
    if (run <= 0 || failed < FAILURES_MIN * 4 ** refutations || usualRate ** run > CHANCE_MAX) continue;
    const windowMs = Math.round(nowMs - (latest[0]?.atMs ?? nowMs) + REPORT_SKEW_MS);
    return { requests: failed + sum.succeeded, failed, peers: { requests: 0, failed: 0 }, windowMs };
  }
  return null;
}

/** Since when every sample of a node has had a success. Infinity if it has none now. */
export function servingSinceMs(samples: readonly RequestSample[], nowMs: number): number {
  if (nowMs - (samples.at(-1)?.atMs ?? -Infinity) >= REPORT_SKEW_MS) return Infinity;
  return samples[samples.findLastIndex(({ succeeded }) => succeeded === 0) + 1]?.atMs ?? Infinity;
}
