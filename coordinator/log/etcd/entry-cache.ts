import { fromBinary, toBinary, create } from "@bufbuild/protobuf";
import { StoredEntrySchema } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import type { StoredEntry } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import type { KeyValue } from "../../../proto/gen/etcd/etcd_pb.js";
import type { LogEntry, LogPosition } from "../replicated-log.js";
import type { EtcdKeys } from "./keys.js";

/** Entries kept in memory behind a snapshot, so that a slightly lagging reader does not need the whole snapshot. */
const TRAILING_ENTRIES = 10_000;

export type EntryListener = (position: LogPosition, entry: StoredEntry) => void;
export type StoredPayload = Pick<StoredEntry, "term" | "writer" | "sequence" | "payload" | "parts">;

export function encodeEntry(entry: StoredPayload): Uint8Array {
  return toBinary(StoredEntrySchema, create(StoredEntrySchema, entry));
}

/** An empty entry for index 0 or a restored snapshot's last index, because an append compares the previous entry. */
export function placeholderEntry(term: number): Uint8Array {
  const empty = new Uint8Array();
  return encodeEntry({ term: BigInt(term), writer: empty, sequence: 0n, payload: empty, parts: 0 });
}

/** The latest entries in memory, without gaps. Watches, reads and appends may each deliver the same entry. */
export class EntryCache {
  readonly #keys: EtcdKeys;
  readonly #onEntry: EntryListener;
  readonly #entries = new Map<number, LogEntry>();
  /** Entries whose payload is stored in parts, by index. */
  readonly #large = new Map<number, StoredEntry>();
  #base: number;
  #last: LogPosition;
  #revision = 0n;
  #bytes = 0;

  /** @param last The position of the latest snapshot. */
  constructor(keys: EtcdKeys, last: LogPosition, onEntry: EntryListener) {
    this.#keys = keys;
    this.#onEntry = onEntry;
    this.#last = last;
    this.#base = last.index;
  }

  /** The index just before the first entry in memory. */
  get base(): number {
    return this.#base;
  }

  get last(): LogPosition {
    return this.#last;
  }

  /** The etcd revision of the last entry, or 0 if it is not known yet. */
  get revision(): bigint {
    return this.#revision;
  }

  get bytes(): number {
    return this.#bytes;
  }

  at(index: number): LogEntry | undefined {
    return this.#entries.get(index);
  }

  /** The stored entry at `index` if its payload is split into parts, otherwise null. */
  largeAt(index: number): StoredEntry | null {
    return this.#large.get(index) ?? null;
  }

  /** Adds the entries that are new. Returns false if there is a gap before them. */
  add(kvs: readonly Pick<KeyValue, "key" | "value" | "modRevision">[]): boolean {
    for (const { key, value, modRevision } of kvs) {
      const index = this.#keys.indexOf(key);
      if (index > this.#last.index + 1) return false;
      if (index === this.#last.index && this.#revision === 0n) this.#revision = modRevision;
      if (index <= this.#last.index) continue;
      const stored = fromBinary(StoredEntrySchema, value);
      const entry = { index, term: Number(stored.term), payload: stored.payload };
      this.#entries.set(index, entry);
      if (stored.parts > 0) this.#large.set(index, stored);
      this.#bytes += stored.payload.length;
      this.#last = { index, term: entry.term };
      this.#revision = modRevision;
      this.#onEntry(this.#last, stored);
    }
    return true;
  }

  /** Discards the entries that the snapshot covers, except the last `TRAILING_ENTRIES`. */
  onSnapshot({ index }: LogPosition): void {
    this.#discard(Math.min(index, this.#last.index) - TRAILING_ENTRIES);
  }

  /** Discards all entries and continues after a snapshot, because etcd has deleted the next entries. */
  resetTo(last: LogPosition): void {
    this.#discard(this.#last.index);
    this.#base = last.index;
    this.#last = last;
    this.#revision = 0n;
  }

  #discard(upTo: number): void {
    for (; this.#base < upTo; this.#base++) {
      const index = this.#base + 1;
      this.#bytes -= this.#entries.get(index)?.payload.length ?? 0;
      this.#entries.delete(index);
      this.#large.delete(index);
    }
  }
}
