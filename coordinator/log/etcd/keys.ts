/** `from` is inclusive, `to` is exclusive. */
export type KeyRange = { readonly from: Buffer; readonly to: Buffer };

const INDEX_DIGITS = 16;

/**
 * The layout of a tier's keys in etcd:
 * - `PREFIX/log/INDEX`: log entries.
 * - `PREFIX/tier/…`: small, watched values: identity, members, presence, leader and current snapshot.
 * - `PREFIX/data/…`: values that are too large for one key, split into parts.
 */
export class EtcdKeys {
  readonly #prefix: string;
  readonly tier: KeyRange;
  readonly identity: Buffer;
  readonly leader: Buffer;
  readonly snapshot: Buffer;
  /** The presence keys of all running coordinators. */
  readonly presences: KeyRange;
  /** The keys that sort between `identity` and `snapshot`: leader, members, presences and removed IDs. */
  readonly membership: KeyRange;

  constructor(prefix: string) {
    this.#prefix = prefix;
    this.tier = this.#prefixRange("tier/");
    this.identity = this.#key("tier/identity");
    this.leader = this.#key("tier/leader");
    this.snapshot = this.#key("tier/snapshot");
    this.presences = this.#prefixRange("tier/present/");
    this.membership = { from: this.leader, to: this.snapshot };
  }

  member(id: string): Buffer {
    return this.#key(`tier/members/${id}`);
  }

  /** Attached to the coordinator's lease, so it exists only while the coordinator runs. */
  presence(id: string): Buffer {
    return this.#key(`tier/present/${id}`);
  }

  removed(id: string): Buffer {
    return this.#key(`tier/removed/${id}`);
  }

  entry(index: number): Buffer {
    return this.#key(`log/${padIndex(index)}`);
  }

  entriesFrom(index: number): KeyRange {
    return { from: this.entry(index), to: this.#prefixRange("log/").to };
  }

  entriesBefore(index: number): KeyRange {
    return { from: this.#prefixRange("log/").from, to: this.entry(index) };
  }

  indexOf(entry: Uint8Array): number {
    return Number(Buffer.from(entry).subarray(-INDEX_DIGITS).toString());
  }

  /** The parts of one value. `name` separates values that are written concurrently for the same index. */
  parts(kind: DataKind, index: number, name: string): KeyRange {
    return this.#prefixRange(`data/${kind}/${padIndex(index)}/${name}/`);
  }

  part(kind: DataKind, index: number, name: string, number: number): Buffer {
    return this.#key(`data/${kind}/${padIndex(index)}/${name}/${String(number).padStart(6, "0")}`);
  }

  allParts(kind: DataKind): KeyRange {
    return this.#prefixRange(`data/${kind}/`);
  }

  /** All parts of that kind, except those of one value. */
  partsExcept(kind: DataKind, index: number, name: string): readonly KeyRange[] {
    const [all, excluded] = [this.allParts(kind), this.parts(kind, index, name)];
    return [
      { from: all.from, to: excluded.from },
      { from: excluded.to, to: all.to },
    ];
  }

  partsBefore(kind: DataKind, index: number): KeyRange {
    return { from: this.allParts(kind).from, to: this.#key(`data/${kind}/${padIndex(index)}`) };
  }

  /** The text after the last slash. */
  nameOf(key: Uint8Array): string {
    const text = Buffer.from(key).toString();
    return text.slice(text.lastIndexOf("/") + 1);
  }

  #key(rest: string): Buffer {
    return Buffer.from(`${this.#prefix}/${rest}`);
  }

  #prefixRange(rest: string): KeyRange {
    const from = this.#key(rest);
    const to = Buffer.from(from);
    // The end of a prefix range is the prefix with its last byte (always a slash here) incremented.
    to.writeUInt8(to.readUInt8(to.length - 1) + 1, to.length - 1);
    return { from, to };
  }
}

type DataKind = "entries" | "snapshots";

function padIndex(index: number): string {
  return String(index).padStart(INDEX_DIGITS, "0");
}
