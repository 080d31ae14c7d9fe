import { createHash } from "node:crypto";
import type { Clock } from "../../../common/async/clock.js";
import type { Catalog } from "../../../common/model/discovery/catalog.js";
import { renderQuery } from "./catalog-query.js";
import type { CatalogQuery } from "./catalog-query.js";
import type { ConsulServices } from "./consul-services.js";
import { TurnQueue } from "./turn-queue.js";
import type { QueuedTask } from "./turn-queue.js";

type BlockingQuery = { readonly query: CatalogQuery; readonly index: number; readonly waitMs: number };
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
type Watchers = { readonly entry: Entry; readonly query: CatalogQuery; readonly tasks: Set<QueuedTask> };

/** Answers blocking queries. Equal queries share one rendering and one body. */
export class QueryResults {
  readonly #catalog: ConsulServices;
  readonly #clock: Clock;
  readonly #limits: QueryLimits;
  readonly #queue: TurnQueue;
  readonly #watched = new Map<string, Watchers>();
  /** Least recently used first, like `#cached`. */
  readonly #idle = new Map<string, Entry>();
  readonly #cached = new Set<Entry>();
  #cachedBytes = 0;

  constructor(catalog: ConsulServices, clock: Clock, limits: QueryLimits) {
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
  watch({ query, index, waitMs }: BlockingQuery, respond: (result: QueryResult) => void): () => void {
    // Hashed, because the client chooses the length of a query.
    const key = createHash("sha256").update(JSON.stringify(query)).digest("base64");
    const { entry, tasks } = this.#watchersOf(key, query);
    let hasExpired = false;
    const versionAtArrival = this.#catalog.versionOf(query.service);
    const isDue = (): boolean => entry.index !== index || hasExpired;
    // A body that is new to the client need not be the newest, so that its clients share it under constant change.
    const needsRendering = (): boolean =>
      isDue()
        ? entry.body === null || entry.version < versionAtArrival
        : entry.version < this.#catalog.versionOf(query.service);
    let rendering: Generator<void> | null = null;
    const task: QueuedTask = () => {
      if (rendering === null && needsRendering()) rendering = this.#render(entry, query);
      if (rendering?.next().done === false) return "unfinished";
      rendering = null;
      const { body } = entry;
      if (body === null || !isDue()) return "finished";
      this.#cache(entry, body);
      cancel();
      respond({ index: entry.index, body });
      return "finished";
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

  /** Updates the entry to the version at its start. The queue runs one rendering at a time, which bounds their memory. */
  *#render(entry: Entry, query: CatalogQuery): Generator<void> {
    const version = this.#catalog.versionOf(query.service);
    const hash = createHash("sha256");
    const tracked = createHash("sha256");
    const parts: Buffer[] = [];
    for (const text of renderQuery(query, this.#catalog, (each) => void tracked.update(each))) {
      const part = Buffer.from(text);
      hash.update(part);
      parts.push(part);
      yield;
    }
    // Not `Buffer.concat`, where a small body would keep 8 KiB of Node's pool alive.
    const body = Buffer.allocUnsafeSlow(parts.reduce((bytes, part) => bytes + part.length, 0));
    parts.reduce((offset, part) => offset + part.copy(body, offset), 0);
    const digest = hash.update(tracked.digest()).digest("base64");
    if (digest !== entry.digest) entry.index = version;
    entry.version = version;
    entry.digest = digest;
    this.#cache(entry, body);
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
