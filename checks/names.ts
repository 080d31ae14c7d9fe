import { lookup } from "node:dns/promises";

import { systemClock } from "../common/async/clock.js";
import type { Clock } from "../common/async/clock.js";

/** How long an answer is good while nobody doubts it. Milliseconds. */
const FRESH_MS = 5_000;
/** A doubted answer is asked for again, but no more often than this. Milliseconds. */
const DOUBTED_MS = 500;
/**
 * A name that is gone leads where it led before for this long: resolvers lose names for a moment, and later its address
 * may be another service's. Milliseconds.
 */
const GONE_MS = 30_000;

/** A name that nobody has asked for in this time is forgotten: whoever asks again waits for the answer. Milliseconds. */
const UNUSED_MS = 600_000;

/** Asks the host's resolver, in the words of Node's `lookup`. */
export type Resolve = (name: string) => Promise<readonly { address: string; family: number }[]>;

type Known = {
  ips: readonly string[];
  answeredMs: number;
  askedMs: number;
  asking: Promise<void> | null;
};

/**
 * Where names lead, the same for all checks of a process. The last good answer stays when the resolver fails, for a
 * resolver's outage is not the services'.
 */
export class Names {
  readonly #known = new Map<string, Known>();
  readonly #clock: Clock;
  readonly #resolve: Resolve;

  constructor(
    clock: Clock = systemClock,
    resolve: Resolve = (name) => lookup(name, { all: true, order: "verbatim" }),
  ) {
    this.#clock = clock;
    this.#resolve = resolve;
  }

  /**
   * IP addresses of a name, IPv4 first and in a fixed order, so that observers that get the same answer look at the same
   * place; empty: nobody knows any. Only the first answer is waited for.
   */
  async ipsOf(name: string): Promise<readonly string[]> {
    const known = this.#recall(name);
    this.#renew(name, known, known.ips.length === 0 ? DOUBTED_MS : FRESH_MS);
    if (known.ips.length === 0) await known.asking;
    return known.ips;
  }

  /** Where it leads to does not answer: it may have moved a moment ago. */
  doubt(name: string): void {
    this.#renew(name, this.#recall(name), DOUBTED_MS);
  }

  #recall(name: string): Known {
    if (!this.#known.has(name)) this.#forgetUnused();
    const known = this.#known.get(name) ?? {
      ips: [],
      answeredMs: -Infinity,
      askedMs: -Infinity,
      asking: null,
    };
    this.#known.set(name, known);
    return known;
  }

  /** Where nodes come and go, each may have a name of its own. */
  #forgetUnused(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [name, { askedMs, asking }] of this.#known)
      if (asking === null && nowMs - askedMs >= UNUSED_MS) this.#known.delete(name);
  }

  #renew(name: string, known: Known, ageMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    if (known.asking !== null || nowMs - known.askedMs < ageMs) return;
    known.askedMs = nowMs;
    known.asking = this.#ask(name, known).finally(() => (known.asking = null));
  }

  async #ask(name: string, known: Known): Promise<void> {
    try {
      known.ips = inOrder(await this.#resolve(name));
      known.answeredMs = this.#clock.monotonicMs();
    } catch (thrown) {
      const isGone = thrown instanceof Error && "code" in thrown && thrown.code === "ENOTFOUND";
      if (isGone && this.#clock.monotonicMs() - known.answeredMs >= GONE_MS) known.ips = [];
    }
  }
}

function inOrder(answers: readonly { address: string; family: number }[]): readonly string[] {
  const sorted = [...answers].sort(
    (a, b) => a.family - b.family || (a.address < b.address ? -1 : a.address > b.address ? 1 : 0),
  );
  return [...new Set(sorted.map(({ address }) => address))];
}
