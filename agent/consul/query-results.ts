import { createHash } from "node:crypto";
import type { Clock } from "../../common/async/clock.js";
import type { Catalog } from "../../common/model/catalog.js";
import { renderQuery } from "./catalog-query.js";
import type { CatalogQuery } from "./catalog-query.js";
import type { ServiceCatalog } from "./service-catalog.js";
import { TurnQueue } from "./turn-queue.js";

export type QueryResult = { readonly index: number; readonly body: Buffer };

export type QueryLimits = {
  /** How many queries keep their index while no client waits for them. */
  readonly idleQueriesMax: number;
  /** The total size of cached bodies. A body that was dropped is rendered again, and keeps its index. */
  readonly cachedBytesMax: number;
};

/** The state of one distinct query. */
type Entry = {
  /** The catalog version that `digest` was computed at. 0 until then. */
  version: number;
  digest: string;
  /** The catalog version at which `digest` last changed. */
  index: number;
  body: Buffer | null;
};

/** The clients of one distinct query. */
type Watchers = { readonly entry: Entry; readonly query: CatalogQuery; readonly tasks: Set<() => void> };

/** Answers blocking queries. Equal queries share one rendering and one body. An index changes only with its body. */
export class QueryResults {
  readonly #catalog: ServiceCatalog;
  readonly #clock: Clock;
  readonly #limits: QueryLimits;
  readonly #queue: TurnQueue;
  readonly #watched = new Map<string, Watchers>();
  /** Least recently used first, like `#cached`. */
  readonly #idle = new Map<string, Entry>();
  readonly #cached = new Set<Entry>();
  #cachedBytes = 0;

  constructor(catalog: ServiceCatalog, clock: Clock, limits: QueryLimits) {
    this.#catalog = catalog;
    this.#clock = clock;
    this.#limits = limits;
    this.#queue = new TurnQueue(clock);
  }

  update(catalog: Catalog): void {
    this.#catalog.update(catalog);
    for (const { entry, query, tasks } of this.#watched.values())
      if (entry.version !== this.#catalog.versionOf(query.service))
        for (const task of tasks) this.#queue.add(task);
  }

  /**
   * Calls `respond` once, in a later turn: when the query's index differs from `index`, or after `waitMs`. An index
   * that is higher than ours differs too, so a client of an earlier process misses no change. The catalog must have data.
   * @returns A function that cancels the call.
   */
  watch(
    {
      query,
      index,
      waitMs,
    }: { readonly query: CatalogQuery; readonly index: number; readonly waitMs: number },
    respond: (result: QueryResult) => void,
  ): () => void {
    // Hashed, because the client chooses the length of a query.
    const key = digestOf(JSON.stringify(query));
    const { entry, tasks } = this.#watchersOf(key, query);
    let hasExpired = false;
    const task = (): void => {
      if (entry.version !== this.#catalog.versionOf(query.service)) this.#render(entry, query);
      if (entry.index === index && !hasExpired) return;
      const body = entry.body ?? this.#render(entry, query);
      this.#cache(entry, body);
      cancel();
      respond({ index: entry.index, body });
    };
    const cancelTimer = this.#clock.after(waitMs, () => {
      hasExpired = true;
      this.#queue.add(task);
    });
    const cancel = (): void => {
      if (!tasks.delete(task)) return;
      cancelTimer();
      this.#queue.remove(task);
      if (tasks.size === 0) this.#retire(key, entry);
    };
    tasks.add(task);
    this.#queue.add(task);
    return cancel;
  }

  #watchersOf(key: string, query: CatalogQuery): Watchers {
    const watchers = this.#watched.get(key) ?? {
      entry: this.#idle.get(key) ?? { version: 0, digest: "", index: 0, body: null },
      query,
      tasks: new Set(),
    };
    this.#idle.delete(key);
    this.#watched.set(key, watchers);
    return watchers;
  }

  #retire(key: string, entry: Entry): void {
    this.#watched.delete(key);
    this.#idle.set(key, entry);
    for (const [oldestKey, oldest] of this.#idle) {
      if (this.#idle.size <= this.#limits.idleQueriesMax) break;
      this.#idle.delete(oldestKey);
      this.#dropBody(oldest);
    }
  }

  #render(entry: Entry, query: CatalogQuery): Buffer {
    const text = renderQuery(query, this.#catalog);
    // Not from Node's pool, where a small body would keep 8 KiB alive.
    const body = Buffer.alloc(Buffer.byteLength(text), text);
    const digest = digestOf(body);
    entry.version = this.#catalog.versionOf(query.service);
    if (digest !== entry.digest) entry.index = entry.version;
    entry.digest = digest;
    this.#cache(entry, body);
    return body;
  }

  /** Always keeps the newest body, so that the clients of a very large one share it too. */
  #cache(entry: Entry, body: Buffer): void {
    this.#dropBody(entry);
    for (const oldest of this.#cached) {
      if (this.#cachedBytes + body.length <= this.#limits.cachedBytesMax) break;
      this.#dropBody(oldest);
    }
    entry.body = body;
    this.#cached.add(entry);
    this.#cachedBytes += body.length;
  }

  #dropBody(entry: Entry): void {
    this.#cachedBytes -= entry.body?.length ?? 0;
    this.#cached.delete(entry);
    entry.body = null;
  }
}

function digestOf(data: string | Buffer): string {
  return createHash("sha256").update(data).digest("base64");
}
