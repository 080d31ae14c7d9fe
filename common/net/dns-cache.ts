import { lookup } from "node:dns/promises";

import { systemClock } from "../async/clock.js";
import type { Clock } from "../async/clock.js";
import { hasCode } from "../errors.js";
import { compareText } from "../text/compare-text.js";

/** How long a DNS response is cached. */
const TTL_MS = 5_000;
/** Minimum time between lookups of a name that has no addresses, or whose addresses all failed. */
const RETRY_MS = 500;
/**
 * How long a name keeps its addresses when the resolver returns ENOTFOUND. Resolvers sometimes lose a name briefly, but
 * later its address may be reassigned to another service.
 */
const NOT_FOUND_GRACE_MS = 30_000;

/** A name that is unused for this long is evicted, and its next caller waits for a new lookup. */
const UNUSED_MS = 600_000;

/** Queries the host's resolver. The result has the format of Node's `dns.lookup`. */
export type DnsLookup = (name: string) => Promise<readonly { address: string; family: number }[]>;

type CacheEntry = {
  ips: readonly string[];
  resolvedAtMs: number;
  queriedAtMs: number;
  inFlight: Promise<void> | null;
};

/** A DNS cache that keeps the last good response, so that a resolver outage does not mark services down. */
export class DnsCache {
  readonly #entries = new Map<string, CacheEntry>();
  readonly #clock: Clock;
  readonly #resolve: DnsLookup;

  constructor(
    clock: Clock = systemClock,
    resolve: DnsLookup = (name) => lookup(name, { all: true, order: "verbatim" }),
  ) {
    this.#clock = clock;
    this.#resolve = resolve;
  }

  /**
   * The IP addresses of a name, or none if it does not resolve. They are sorted, IPv4 first, so that all observers
   * check the same address. Waits for the resolver only if no address is cached.
   */
  async resolveIps(name: string): Promise<readonly string[]> {
    const entry = this.#ensureEntry(name);
    this.#refreshIfOlder(name, entry, entry.ips.length === 0 ? RETRY_MS : TTL_MS);
    if (entry.ips.length === 0) await entry.inFlight;
    return entry.ips;
  }

  /** Resolves a name again early, because none of its addresses responds and the service may have moved. */
  refresh(name: string): void {
    this.#refreshIfOlder(name, this.#ensureEntry(name), RETRY_MS);
  }

  #ensureEntry(name: string): CacheEntry {
    const known = this.#entries.get(name);
    if (known !== undefined) return known;
    this.#evictUnused();
    const entry = { ips: [], resolvedAtMs: -Infinity, queriedAtMs: -Infinity, inFlight: null };
    this.#entries.set(name, entry);
    return entry;
  }

  /** Keeps the cache small when short-lived nodes each have their own name. */
  #evictUnused(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [name, { queriedAtMs, inFlight }] of this.#entries)
      if (inFlight === null && nowMs - queriedAtMs >= UNUSED_MS) this.#entries.delete(name);
  }

  #refreshIfOlder(name: string, entry: CacheEntry, ageMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (entry.inFlight !== null || nowMs - entry.queriedAtMs < ageMs) return;
    entry.queriedAtMs = nowMs;
    entry.inFlight = this.#lookUp(name, entry).finally(() => (entry.inFlight = null));
  }

  async #lookUp(name: string, entry: CacheEntry): Promise<void> {
    try {
      entry.ips = sortAddresses(await this.#resolve(name));
      entry.resolvedAtMs = this.#clock.monotonicMs();
    } catch (thrown) {
      const isNotFound = hasCode(thrown, "ENOTFOUND");
      if (isNotFound && this.#clock.monotonicMs() - entry.resolvedAtMs >= NOT_FOUND_GRACE_MS) entry.ips = [];
    }
  }
}

function sortAddresses(answers: readonly { address: string; family: number }[]): readonly string[] {
  const sorted = [...answers].sort((a, b) => a.family - b.family || compareText(a.address, b.address));
  return [...new Set(sorted.map(({ address }) => address))];
}
