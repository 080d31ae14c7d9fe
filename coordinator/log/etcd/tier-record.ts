import type { Event, KeyValue } from "../../../proto/gen/etcd/etcd_pb.js";
import { Event_EventType } from "../../../proto/gen/etcd/etcd_pb.js";
import type { LogPosition } from "../replicated-log.js";
import type { RangeResult } from "./client/client.js";
import type { EtcdKeys } from "./keys.js";

/** The version of the data layout in etcd. */
export const ETCD_FORMAT = 1;
/** The format while a restore is unfinished, so that versions that cannot finish it refuse to start. */
export const RESTORING_FORMAT = 2;

/** Stored as JSON in the identity key. `clusterId` is the ID of the coordinator tier. */
export type TierIdentity = {
  readonly format: number;
  readonly clusterId: string;
  /** Added to the leader key's revision to get the term, so that terms keep increasing after a snapshot restore. */
  readonly termBase: number;
  /** Where the member list of an unfinished restore is stored. */
  readonly pendingMembers?: StoredValue;
};

/** Stored as JSON in a member key, which exists whether or not the coordinator is running. */
export type MemberRegistration = { readonly address: string; readonly diskId: string };

/** A reference to a value that is stored among the snapshot parts of its index. */
export type StoredValue = { readonly name: string; readonly parts: number };

export type SnapshotRef = LogPosition & StoredValue;

export type LeaderKey = { readonly id: string; readonly revision: bigint; readonly lease: bigint };

/** A local cache of the `tier/` keys. Updates may repeat or arrive out of order: each key's highest revision wins. */
export class TierRecord {
  readonly #keys: EtcdKeys;
  readonly #values = new Map<string, KeyValue | null>();
  readonly #revisions = new Map<string, bigint>();
  #newestRevision = 0n;

  constructor(keys: EtcdKeys) {
    this.#keys = keys;
  }

  /** Null if no tier has been created yet. */
  get identity(): TierIdentity | null {
    return this.#read<TierIdentity>(this.#keys.identity);
  }

  get leader(): LeaderKey | null {
    const kv = this.#get(this.#keys.leader);
    return kv === null ? null : { id: textOf(kv.value), revision: kv.modRevision, lease: kv.lease };
  }

  get snapshot(): SnapshotRef | null {
    return this.#read<SnapshotRef>(this.#keys.snapshot);
  }

  /** The highest etcd revision that this record reflects. */
  get newestRevision(): bigint {
    return this.#newestRevision;
  }

  /** The key's mod revision, or 0 if it does not exist. */
  revisionOf(key: Uint8Array): bigint {
    return this.#get(key)?.modRevision ?? 0n;
  }

  /** Sorted by ID. */
  members(): readonly (MemberRegistration & { readonly id: string })[] {
    const prefix = textOf(this.#keys.member(""));
    return [...this.#values]
      .flatMap(([key, value]) => (value !== null && key.startsWith(prefix) ? [value] : []))
      .sort((left, right) => Buffer.compare(left.key, right.key))
      .map(({ key, value }) => ({
        id: this.#keys.nameOf(key),
        ...(JSON.parse(textOf(value)) as MemberRegistration),
      }));
  }

  member(id: string): MemberRegistration | null {
    return this.#read<MemberRegistration>(this.#keys.member(id));
  }

  isRemoved(id: string): boolean {
    return this.#get(this.#keys.removed(id)) !== null;
  }

  /** The coordinator's presence key, which expires with its etcd lease. Null if it is stopped or cannot reach etcd. */
  presence(id: string): KeyValue | null {
    return this.#get(this.#keys.presence(id));
  }

  /** Applies the result of reading the whole range. Keys that are not in it count as deleted. */
  reset({ kvs, revision }: RangeResult): void {
    const existing = new Set(kvs.map(({ key }) => textOf(key)));
    for (const key of this.#values.keys()) if (!existing.has(key)) this.#set(key, null, revision);
    for (const kv of kvs) this.#set(textOf(kv.key), kv, kv.modRevision);
  }

  apply({ type, kv }: Pick<Event, "type"> & { readonly kv: KeyValue }): void {
    this.#set(textOf(kv.key), type === Event_EventType.DELETE ? null : kv, kv.modRevision);
  }

  #get(key: Uint8Array): KeyValue | null {
    return this.#values.get(textOf(key)) ?? null;
  }

  #set(key: string, value: KeyValue | null, revision: bigint): void {
    if (revision < (this.#revisions.get(key) ?? 0n)) return;
    this.#revisions.set(key, revision);
    if (revision > this.#newestRevision) this.#newestRevision = revision;
    this.#values.set(key, value);
  }

  #read<Value>(key: Uint8Array): Value | null {
    const kv = this.#get(key);
    return kv === null ? null : (JSON.parse(textOf(kv.value)) as Value);
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}
