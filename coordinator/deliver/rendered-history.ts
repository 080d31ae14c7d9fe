import type { RenderedFile } from "../../agent/appliers/applier.js";

/** One generation of a load balancer's files. */
export type RenderedGeneration = {
  readonly balancer: string;
  readonly generation: string;
  readonly files: readonly RenderedFile[];
  /** The clusters that the files reveal. */
  readonly clusters: readonly string[];
};

/** What a load balancer's proxies should run, and the other generations that are still known. */
export type KnownGenerations = {
  readonly wanted: RenderedGeneration;
  /** The generation that was wanted before. Empty if there was no change since this coordinator started. */
  readonly previous: string;
  readonly others: readonly RenderedGeneration[];
};

/** The limits do not count wanted generations, which delivery keeps in memory anyway. */
const LIMITS = { countPerBalancer: 16, totalBytes: 16 * 1024 * 1024 };

type Entry = RenderedGeneration & { readonly bytes: number };

/** A bounded memory of recently rendered files, for diffs. It is neither stored nor replicated. */
export class RenderedHistory {
  readonly #limits: typeof LIMITS;
  readonly #runningOf: (balancer: string) => readonly string[];
  readonly #latest = new Map<string, Pick<KnownGenerations, "wanted" | "previous">>();
  /** Oldest first. */
  #others: readonly Entry[] = [];

  /** @param runningOf The generations that a load balancer's proxies run. These are evicted last. */
  constructor(runningOf: (balancer: string) => readonly string[], limits = LIMITS) {
    this.#runningOf = runningOf;
    this.#limits = limits;
  }

  setWanted(wanted: RenderedGeneration): void {
    const former = this.#latest.get(wanted.balancer)?.wanted;
    if (former?.generation === wanted.generation) return;
    this.#latest.set(wanted.balancer, { wanted, previous: former?.generation ?? "" });
    this.#others = this.#others.filter((entry) => !isSame(entry, wanted));
    if (former !== undefined) this.remember(former);
  }

  /** Keeps a generation that is not wanted, such as the one with the previous settings during a canary rollout. */
  remember(rendered: RenderedGeneration): void {
    const { balancer, generation, files } = rendered;
    const isWanted = this.#latest.get(balancer)?.wanted.generation === generation;
    if (isWanted || this.#others.some((entry) => isSame(entry, rendered))) return;
    const bytes = files.reduce((sum, { text }) => sum + Buffer.byteLength(text), 0);
    if (bytes > this.#limits.totalBytes) return;
    this.#others = [...this.#others, { ...rendered, bytes }];
    const own = this.#others.filter((entry) => entry.balancer === balancer);
    if (own.length > this.#limits.countPerBalancer) this.#evictOneOf(own);
    while (this.#others.reduce((sum, entry) => sum + entry.bytes, 0) > this.#limits.totalBytes)
      this.#evictOneOf(this.#others);
  }

  /** Null if nothing has been rendered for the load balancer. */
  generationsOf(balancer: string): KnownGenerations | null {
    const latest = this.#latest.get(balancer);
    if (latest === undefined) return null;
    return { ...latest, others: this.#others.filter((entry) => entry.balancer === balancer) };
  }

  forget(balancer: string): void {
    this.#latest.delete(balancer);
    this.#others = this.#others.filter((entry) => entry.balancer !== balancer);
  }

  #evictOneOf(entries: readonly Entry[]): void {
    const evicted =
      entries.find(({ balancer, generation }) => !this.#runningOf(balancer).includes(generation)) ??
      entries[0];
    this.#others = this.#others.filter((entry) => entry !== evicted);
  }
}

function isSame(left: RenderedGeneration, right: RenderedGeneration): boolean {
  return left.balancer === right.balancer && left.generation === right.generation;
}
