import { fromBinary, toBinary, create } from "@bufbuild/protobuf";
import { StoredEntrySchema } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import type { StoredEntry } from "../../../proto/gen/clusterduck/v1/store_pb.js";
import type { KeyValue } from "../../../proto/gen/etcd/etcd_pb.js";
import type { LogEntry, LogPosition } from "../replicated-log.js";
import type { Keys } from "./keys.js";

/** Kept in memory from before a snapshot, so that a reader that lags a little does not need all of that. */
const KEPT_ENTRIES = 10_000;

export type StoredPayload = Pick<StoredEntry, "term" | "writer" | "sequence" | "payload" | "parts">;

export function encodeEntry(entry: StoredPayload): Uint8Array {
  return toBinary(StoredEntrySchema, create(StoredEntrySchema, entry));
}

/** In the place of the last entry that a snapshot covers: the next one is appended to it. */
export function standIn(term: number): Uint8Array {
  const nothing = new Uint8Array();
  return encodeEntry({ term: BigInt(term), writer: nothing, sequence: 0n, payload: nothing, parts: 0 });
}

/** The newest entries, without a hole, from whichever source they come: each may tell them again. */
export class KnownEntries {
  readonly #keys: Keys;
  readonly #onTaken: (position: LogPosition, entry: StoredEntry) => void;
  readonly #entries = new Map<number, LogEntry>();
  /** Those whose payload is elsewhere, by index. */
  readonly #large = new Map<number, StoredEntry>();
  #base: number;
  #last: LogPosition;
  #revision = 0n;
  #bytes = 0;

  /** @param last the newest snapshot's. */
  constructor(keys: Keys, last: LogPosition, onTaken: (position: LogPosition, entry: StoredEntry) => void) {
    this.#keys = keys;
    this.#onTaken = onTaken;
    this.#last = last;
    this.#base = last.index;
  }

  /** Index that the first entry in memory follows. */
  get base(): number {
    return this.#base;
  }

  get last(): LogPosition {
    return this.#last;
  }

  /** Of the last entry; 0: not known yet. */
  get revision(): bigint {
    return this.#revision;
  }

  get bytes(): number {
    return this.#bytes;
  }

  at(index: number): LogEntry | undefined {
    return this.#entries.get(index);
  }

  /** Null: its payload is with it. */
  largeAt(index: number): StoredEntry | null {
    return this.#large.get(index) ?? null;
  }

  /** @returns False: entries before these are missing. */
  take(found: readonly Pick<KeyValue, "key" | "value" | "modRevision">[]): boolean {
    for (const { key, value, modRevision } of found) {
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
      this.#onTaken(this.#last, stored);
    }
    return true;
  }

  /** What came before a snapshot is no longer needed by anybody who keeps up. */
  onSnapshot({ index }: LogPosition): void {
    this.#forget(Math.min(index, this.#last.index) - KEPT_ENTRIES);
  }

  /** The entries after the last one are gone: it goes on after a snapshot. */
  beginAfter(last: LogPosition): void {
    this.#forget(this.#last.index);
    this.#base = last.index;
    this.#last = last;
    this.#revision = 0n;
  }

  #forget(upTo: number): void {
    for (; this.#base < upTo; this.#base++) {
      const index = this.#base + 1;
      this.#bytes -= this.#entries.get(index)?.payload.length ?? 0;
      this.#entries.delete(index);
      this.#large.delete(index);
    }
  }
}
