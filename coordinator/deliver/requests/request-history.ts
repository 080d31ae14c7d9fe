/** Turns the proxies' cumulative counters into each node's requests of the last minute. Pure. */
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import { NO_REQUESTS } from "../../../common/model/requests.js";
import type { RequestCounters, RequestCounts } from "../../../common/model/requests.js";
import type { ServerLookup } from "./server-lookup.js";

export const REQUEST_HISTORY_MS = 60_000;

/** What all proxies reported about one node at one time. */
export type RequestSample = RequestCounts & {
  readonly atMs: number;
  /** The successes through proxies for which the node has not failed recently. */
  readonly untroubled: number;
};

export type ProxyReading = {
  readonly proxy: string;
  readonly counters: RequestCounters;
  readonly nodeOf: ServerLookup;
  /** The configured algorithm keeps a client on one node. */
  readonly isHashed: boolean;
};

type ServerState = {
  readonly counts: RequestCounts;
  /** Requests without an outcome yet. */
  readonly open: number;
  readonly failedAtMs: number;
};

type ProxyState = {
  readonly counters: RequestCounters;
  readonly servers: ReadonlyMap<string, ServerState>;
  seenAtMs: number;
};

const UNUSED: ServerState = { counts: NO_REQUESTS, open: 0, failedAtMs: -Infinity };
/** A request that its client cancels never gets an outcome, so only this many are expected to get one later. */
const OPEN_MAX = 4;
/** After a longer gap, the growth of a proxy's counters says nothing about the present. */
const GAP_MAX_MS = 15_000;

export class RequestHistory {
  readonly #proxies = new Map<string, ProxyState>();
  readonly #samples = new Map<NodeKey, RequestSample[]>();

  /** The number of nodes with recent requests. */
  get size(): number {
    return this.#samples.size;
  }

  /** Oldest first. */
  of(node: NodeRef): readonly RequestSample[] {
    return this.#samples.get(nodeKey(node)) ?? [];
  }

  /** Takes the current counters of all proxies. The first ones of a proxy may be of any age, and are only a baseline. */
  record(readings: readonly ProxyReading[], nowMs: number): void {
    for (const [proxy, { seenAtMs }] of this.#proxies)
      if (nowMs - seenAtMs > GAP_MAX_MS) this.#proxies.delete(proxy);
    for (const reading of readings) {
      const before = this.#proxies.get(reading.proxy);
      if (before?.counters === reading.counters) before.seenAtMs = nowMs;
      else this.#read(reading, before, nowMs);
    }
    for (const [key, samples] of this.#samples) {
      const oldest = samples.findIndex(({ atMs }) => nowMs - atMs < REQUEST_HISTORY_MS);
      if (oldest < 0) this.#samples.delete(key);
      else samples.splice(0, oldest);
    }
  }

  #read(
    { proxy, counters, nodeOf, isHashed }: ProxyReading,
    before: ProxyState | undefined,
    atMs: number,
  ): void {
    const servers = new Map<string, ServerState>();
    for (const counts of counters.servers) {
      const key = `${counts.backend} ${counts.server}`;
      const last = before?.servers.get(key) ?? UNUSED;
      // A server that is deleted and added again, or `clear counters`, resets the counters within an epoch.
      const isReset = before?.counters.epoch !== counters.epoch || counts.sent < last.counts.sent;
      const baseline = before === undefined ? counts : isReset ? NO_REQUESTS : last.counts;
      const grown = growthOf(counts, baseline);
      // Envoy counts a failed connection as an error too, but not as a request that was sent.
      const reached = Math.max(0, last.open + grown.sent - grown.succeeded - grown.unreached);
      const failed = Math.min(grown.failed, reached);
      const unreached = grown.unreached + grown.failed - failed;
      const failedAtMs = grown.failed > 0 ? atMs : last.failedAtMs;
      servers.set(key, { counts, open: Math.min(OPEN_MAX, reached - failed), failedAtMs });
      const node = grown.sent + grown.succeeded + failed + unreached > 0 ? nodeOf(counts) : undefined;
      if (node === undefined) continue;
      const untroubled = atMs - failedAtMs > GAP_MAX_MS ? grown.succeeded : 0;
      const { sent, succeeded } = grown;
      const balanced = isHashed ? 0 : grown.balanced;
      this.#add(node, { sent, balanced, succeeded, failed, unreached, untroubled, atMs });
    }
    this.#proxies.set(proxy, { counters, servers, seenAtMs: atMs });
  }

  #add(node: NodeRef, sample: RequestSample): void {
    const samples = this.#samples.get(nodeKey(node)) ?? [];
    const sameTime = samples.at(-1)?.atMs === sample.atMs ? samples.splice(-1) : [];
    samples.push(sumOfSamples([...sameTime, sample]));
    this.#samples.set(nodeKey(node), samples);
  }
}

/** Sums up the samples that are newer than `afterMs`. The sum has the time of the last. */
export function sumOfSamples(samples: readonly RequestSample[], afterMs = -Infinity): RequestSample {
  const sum = { sent: 0, balanced: 0, succeeded: 0, failed: 0, unreached: 0, untroubled: 0, atMs: afterMs };
  for (const sample of samples) {
    if (sample.atMs <= afterMs) continue;
    sum.atMs = sample.atMs;
    sum.sent += sample.sent;
    sum.balanced += sample.balanced;
    sum.succeeded += sample.succeeded;
    sum.failed += sample.failed;
    sum.unreached += sample.unreached;
    sum.untroubled += sample.untroubled;
  }
  return sum;
}

function growthOf(now: RequestCounts, before: RequestCounts): RequestCounts {
  return {
    sent: Math.max(0, now.sent - before.sent),
    balanced: Math.max(0, now.balanced - before.balanced),
    succeeded: Math.max(0, now.succeeded - before.succeeded),
    failed: Math.max(0, now.failed - before.failed),
    unreached: Math.max(0, now.unreached - before.unreached),
  };
}
