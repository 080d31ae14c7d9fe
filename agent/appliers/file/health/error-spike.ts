/** Finds a rise of a proxy's error rate in its request counters. Pure. */
import type { ProxyTraffic } from "../../../../common/model/delivery.js";

/** An error rate over fewer requests is not significant. */
const REQUESTS_MIN = 20;
/** An error rate of at least `SPIKE_ERROR_RATE` is a spike if the previous one was at most `NORMAL_ERROR_RATE`. */
const SPIKE_ERROR_RATE = 0.5;
const NORMAL_ERROR_RATE = 0.1;
/** Older requests say nothing about the present. */
export const RECENT_TRAFFIC_MS = 10_000;

/** Cumulative counters at a monotonic time. */
export type TrafficSample = ProxyTraffic & { readonly atMs: number };

/**
 * Describes a spike in the error rate between two sets of counters. Empty if there is none.
 * @param period The time that `now` covers, such as "since the last reload".
 */
export function describeErrorSpike(before: ProxyTraffic, now: ProxyTraffic, period: string): string {
  const wasHealthy = before.requests > 0 && before.errors <= before.requests * NORMAL_ERROR_RATE;
  if (!wasHealthy || now.requests < REQUESTS_MIN || now.errors < now.requests * SPIKE_ERROR_RATE) return "";
  return `${now.errors} of ${now.requests} requests failed ${period}, compared with ${before.errors} of ${before.requests} before`;
}

/**
 * Watches a proxy whose counters start at zero with each reload. They keep the errors of a past outage for as long as
 * clients hold their connections, so a spike is reported only while requests still fail.
 */
export class ReloadSpikeWatch {
  #worker: string | null = null;
  /** The last counters of the previous worker. */
  #previous: ProxyTraffic | null = null;
  /** Oldest first. The first is the newest sample from before the recent traffic. */
  #samples: readonly TrafficSample[] = [];

  /** Takes the next sample, and describes the spike. Empty if there is none. */
  observe(worker: string, now: TrafficSample): string {
    if (worker !== this.#worker) {
      this.#previous = this.#samples.at(-1) ?? null;
      this.#samples = [{ requests: 0, errors: 0, atMs: now.atMs }];
      this.#worker = worker;
    }
    const oldest = this.#samples.findLastIndex(({ atMs }) => now.atMs - atMs >= RECENT_TRAFFIC_MS);
    this.#samples = [...this.#samples.slice(Math.max(0, oldest)), now];
    return this.#previous !== null && this.#isFailing(now)
      ? describeErrorSpike(this.#previous, now, "since the last reload")
      : "";
  }

  /** Whether most of the newest requests have failed. A busy proxy shows a recovery within one sample. */
  #isFailing(now: TrafficSample): boolean {
    const samples = this.#samples;
    const from =
      samples.findLast(({ requests }) => now.requests - requests >= REQUESTS_MIN) ?? samples[0] ?? now;
    const errors = now.errors - from.errors;
    return errors > 0 && errors >= (now.requests - from.requests) * SPIKE_ERROR_RATE;
  }
}
