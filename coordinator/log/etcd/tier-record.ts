import type { Event, KeyValue } from "../../../proto/gen/etcd/etcd_pb.js";
import { Event_EventType } from "../../../proto/gen/etcd/etcd_pb.js";
import type { LogPosition } from "../replicated-log.js";
import type { Found } from "./client.js";
import type { Keys } from "./keys.js";

/** Of all that stands in etcd. */
export const ETCD_FORMAT = 1;
/** The format while a restore is unfinished, so that versions that cannot finish it refuse to start. */
export const RESTORING_FORMAT = 2;

/** What is said of the tier as a whole, once. */
export type TierIdentity = {
  readonly format: number;
  readonly clusterId: string;
  /** Added to the revisions of leaderships, so that terms go on after those of the log that a snapshot was taken of. */
  readonly termBase: number;
  /** Where the member list of an unfinished restore is stored. */
  readonly pendingMembers?: StoredValue;
};

/** A coordinator that counts, whether it runs or not. */
export type Registration = { readonly address: string; readonly diskId: string };

/** A value that is stored in parts, beside the snapshots of its index. */
export type StoredValue = { readonly name: string; readonly parts: number };

export type SnapshotPlace = LogPosition & StoredValue;

export type Leader = { readonly id: string; readonly revision: bigint; readonly lease: bigint };

/** What etcd says of the tier. Changes may be told twice and in any order: of each key the newest counts. */
export class TierRecord {
  readonly #keys: Keys;
  readonly #values = new Map<string, KeyValue | null>();
  readonly #revisions = new Map<string, bigint>();
  #newestRevision = 0n;

  constructor(keys: Keys) {
    this.#keys = keys;
  }

  /** Null: there is no tier yet. */
  get identity(): TierIdentity | null {
    return this.#read<TierIdentity>(this.#keys.identity);
  }

  get leader(): Leader | null {
    const found = this.#values.get(textOf(this.#keys.leader)) ?? null;
    return found === null
      ? null
      : { id: textOf(found.value), revision: found.modRevision, lease: found.lease };
  }

  get snapshot(): SnapshotPlace | null {
    return this.#read<SnapshotPlace>(this.#keys.snapshot);
  }

  /** The highest etcd revision that this record reflects. */
  get newestRevision(): bigint {
    return this.#newestRevision;
  }

  /** Of that key; 0: it is not there. */
  revisionOf(key: Uint8Array): bigint {
    return this.#values.get(textOf(key))?.modRevision ?? 0n;
  }

  /** Sorted by id. */
  members(): readonly (Registration & { readonly id: string })[] {
    return this.#under(this.#keys.member("")).map(({ key, value }) => ({
      id: this.#keys.nameOf(key),
      ...(JSON.parse(textOf(value)) as Registration),
    }));
  }

  member(id: string): Registration | null {
    return this.#read<Registration>(this.#keys.member(id));
  }

  isRemoved(id: string): boolean {
    return (this.#values.get(textOf(this.#keys.removed(id))) ?? null) !== null;
  }

  /** Null: it does not run, or cannot reach etcd. */
  presence(id: string): KeyValue | null {
    return this.#values.get(textOf(this.#keys.presence(id))) ?? null;
  }

  /** All keys as they were at a revision. */
  reset({ kvs, revision }: Found): void {
    const there = new Set(kvs.map(({ key }) => textOf(key)));
    for (const key of this.#values.keys()) if (!there.has(key)) this.#set(key, null, revision);
    for (const kv of kvs) this.#set(textOf(kv.key), kv, kv.modRevision);
  }

  apply({ type, kv }: Pick<Event, "type"> & { readonly kv: KeyValue }): void {
    this.#set(textOf(kv.key), type === Event_EventType.DELETE ? null : kv, kv.modRevision);
  }

  #set(key: string, value: KeyValue | null, revision: bigint): void {
    if (revision < (this.#revisions.get(key) ?? 0n)) return;
    this.#revisions.set(key, revision);
    if (revision > this.#newestRevision) this.#newestRevision = revision;
    this.#values.set(key, value);
  }

  #under(prefix: Uint8Array): readonly KeyValue[] {
    const start = textOf(prefix);
    return [...this.#values]
      .flatMap(([key, value]) => (value !== null && key.startsWith(start) ? [value] : []))
      .sort((left, right) => Buffer.compare(left.key, right.key));
  }

  #read<Value>(key: Uint8Array): Value | null {
    const found = this.#values.get(textOf(key)) ?? null;
    return found === null ? null : (JSON.parse(textOf(found.value)) as Value);
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}
