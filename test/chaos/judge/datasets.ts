/** Which server held which write, and when. Derived from the readers' and the writers' responses. */
import type { History, Read } from "../history.js";
import type { Host } from "../schedule.js";
import type { Period } from "./timeline.js";

/** One server's copy of one write. */
export type Copy = {
  readonly host: Host;
  readonly fromMs: number;
  /** The last moment at which the copy is known to have existed. Infinity: it exists at the end. */
  readonly lastSeenMs: number;
  /** The first read that lacked it. */
  readonly missedMs: number;
};

type OpenCopy = { -readonly [Key in keyof Copy]: Copy[Key] };

export class Datasets {
  readonly #copies = new Map<number, OpenCopy[]>();
  readonly #reads = new Map<Host, readonly Read[]>();
  readonly #backedUp: ReadonlySet<number>;
  /** The write before each one in the list. Null for the first. */
  readonly #previous = new Map<number, number | null>();

  constructor(history: History) {
    this.#backedUp = new Set(history.backups.flat());
    for (const host of new Set(history.reads.map((read) => read.host))) this.#index(host, history);
  }

  /** The reads that returned the server's dataset. */
  readsOf(host: Host): readonly Read[] {
    return this.#reads.get(host) ?? [];
  }

  /** The last of those reads that had ended by `atMs`. */
  lastRead(host: Host, atMs: number): Read | undefined {
    return this.readsOf(host)[this.#countUntil(host, ({ endedMs }) => endedMs > atMs) - 1];
  }

  /** Those reads that were sent after the period began, and had ended when it ended. */
  readsIn(host: Host, { fromMs, untilMs }: Period): readonly Read[] {
    const from = this.#countUntil(host, ({ sentMs }) => sentMs > fromMs);
    return this.readsOf(host).slice(
      from,
      this.#countUntil(host, ({ endedMs }) => endedMs > untilMs),
    );
  }

  /** The first of those reads that was sent at `atMs` or later. */
  nextRead(host: Host, atMs: number): Read | undefined {
    return this.readsOf(host)[this.#countUntil(host, ({ sentMs }) => sentMs >= atMs)];
  }

  copiesOf(id: number): readonly Copy[] {
    return this.#copies.get(id) ?? [];
  }

  /** Whether the dataset that a read returned has the write. */
  shows({ host, endedMs }: Read, id: number): boolean {
    return this.copiesOf(id).some(
      (copy) => copy.host === host && copy.fromMs <= endedMs && endedMs <= copy.lastSeenMs,
    );
  }

  /** The dataset to which a write was appended. Null if no read has seen the write. */
  before(id: number): ReadonlySet<number> | null {
    if (!this.#previous.has(id)) return null;
    const earlier = new Set<number>();
    for (let each = this.#previous.get(id); typeof each === "number"; each = this.#previous.get(each))
      earlier.add(each);
    return earlier;
  }

  endsWith(host: Host, id: number): boolean {
    return this.copiesOf(id).some((copy) => copy.host === host && copy.lastSeenMs === Infinity);
  }

  /** Whether a server or a backup has the write at the end. */
  isKept(id: number): boolean {
    return this.#backedUp.has(id) || this.copiesOf(id).some(({ lastSeenMs }) => lastSeenMs === Infinity);
  }

  /** The rules ask at every tick or for every write, so this is a binary search. */
  #countUntil(host: Host, isPast: (read: Read) => boolean): number {
    const reads = this.readsOf(host);
    let [low, high] = [0, reads.length];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (isPast(reads[middle] as Read)) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  #index(host: Host, history: History): void {
    const reads = history.reads.filter((read) => read.host === host && read.change !== null);
    const writes = history.writes.filter((write) => write.host === host && write.isAcknowledged);
    this.#reads.set(host, reads);
    const held = new Map<number, OpenCopy>();
    const gain = (id: number, fromMs: number): OpenCopy => {
      const copy = { host, fromMs, lastSeenMs: Infinity, missedMs: Infinity };
      this.#copies.set(id, [...(this.#copies.get(id) ?? []), copy]);
      return copy;
    };
    const isNew = (id: number): boolean => this.copiesOf(id).every((copy) => copy.host !== host);
    const list: number[] = [];
    let [previousMs, next] = [-Infinity, 0];
    for (const { sentMs, endedMs, change } of reads) {
      const lose = (copy: OpenCopy | undefined): void => {
        if (copy !== undefined)
          Object.assign(copy, { lastSeenMs: Math.max(copy.fromMs, previousMs), missedMs: endedMs });
      };
      for (const id of change?.lost ?? []) lose(held.get(id));
      for (const id of change?.gained ?? []) held.set(id, gain(id, endedMs));
      list.length -= change?.lost.length ?? 0;
      for (const id of change?.gained ?? []) {
        this.#previous.set(id, list.at(-1) ?? null);
        list.push(id);
      }
      // A server held every write that it acknowledged, even if no read saw it there.
      for (let write = writes[next]; write !== undefined && write.endedMs < sentMs; write = writes[++next])
        if (isNew(write.id)) lose(gain(write.id, write.endedMs));
      previousMs = endedMs;
    }
    for (const { id, endedMs } of writes.slice(next)) if (isNew(id)) gain(id, endedMs);
  }
}
