/** Where a tier's keys lie in etcd. Pure. */

/** From the first key to the first one beyond. */
export type KeyRange = { readonly from: Buffer; readonly to: Buffer };

const INDEX_DIGITS = 16;

/**
 * `PREFIX/log/INDEX`: entries. `PREFIX/tier/…`: who is there, who leads, which snapshot counts: all that is small and
 * watched. `PREFIX/data/…`: what is too large for one value, in parts.
 */
export class Keys {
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
    this.tier = this.#under("tier/");
    this.identity = this.#key("tier/identity");
    this.leader = this.#key("tier/leader");
    this.snapshot = this.#key("tier/snapshot");
    this.presences = this.#under("tier/present/");
    this.membership = { from: this.leader, to: this.snapshot };
  }

  member(id: string): Buffer {
    return this.#key(`tier/members/${id}`);
  }

  /** There as long as the coordinator lives. */
  presence(id: string): Buffer {
    return this.#key(`tier/present/${id}`);
  }

  removed(id: string): Buffer {
    return this.#key(`tier/removed/${id}`);
  }

  entry(index: number): Buffer {
    return this.#key(`log/${digits(index)}`);
  }

  entriesFrom(index: number): KeyRange {
    return { from: this.entry(index), to: this.#under("log/").to };
  }

  entriesBefore(index: number): KeyRange {
    return { from: this.#under("log/").from, to: this.entry(index) };
  }

  indexOf(entry: Uint8Array): number {
    return Number(Buffer.from(entry).subarray(-INDEX_DIGITS).toString());
  }

  /** Parts of what belongs to an index; `name` tells those apart that several write at the same time. */
  parts(kind: DataKind, index: number, name: string): KeyRange {
    return this.#under(`data/${kind}/${digits(index)}/${name}/`);
  }

  part(kind: DataKind, index: number, name: string, number: number): Buffer {
    return this.#key(`data/${kind}/${digits(index)}/${name}/${String(number).padStart(6, "0")}`);
  }

  allParts(kind: DataKind): KeyRange {
    return this.#under(`data/${kind}/`);
  }

  /** All parts of that kind but those of one value. */
  partsBeside(kind: DataKind, index: number, name: string): readonly KeyRange[] {
    const [all, own] = [this.allParts(kind), this.parts(kind, index, name)];
    return [
      { from: all.from, to: own.from },
      { from: own.to, to: all.to },
    ];
  }

  partsBefore(kind: DataKind, index: number): KeyRange {
    return { from: this.allParts(kind).from, to: this.#key(`data/${kind}/${digits(index)}`) };
  }

  /** What stands behind the last slash. */
  nameOf(key: Uint8Array): string {
    const text = Buffer.from(key).toString();
    return text.slice(text.lastIndexOf("/") + 1);
  }

  #key(rest: string): Buffer {
    return Buffer.from(`${this.#prefix}/${rest}`);
  }

  #under(rest: string): KeyRange {
    const from = this.#key(rest);
    const to = Buffer.from(from);
    // All of them end with a slash, and nothing between a slash and the next character begins otherwise.
    to.writeUInt8(to.readUInt8(to.length - 1) + 1, to.length - 1);
    return { from, to };
  }
}

type DataKind = "entries" | "snapshots";

function digits(index: number): string {
  return String(index).padStart(INDEX_DIGITS, "0");
}
