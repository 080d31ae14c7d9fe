import type { Durability } from "./durability.js";
import { entryBytes } from "./entry.js";
import type { RaftEntry, EntryKind, Position } from "./entry.js";
import { invariant } from "./invariant.js";
import { MembershipHistory } from "./membership/membership-history.js";
import type { SnapshotMeta } from "./message.js";

/**
 * The Raft log since the last compaction, held in memory; the runner owns storage. It enforces Raft's rules for
 * appending, truncating and committing, and notifies `durability` when entries are replaced.
 */
export class InMemoryLog {
  readonly #durability: Durability;
  #base: Position;
  #entries: RaftEntry[] = [];
  #commit: number;
  #uncommittedBytes = 0;
  #snapshot: SnapshotMeta;
  #history: MembershipHistory;

  /** `entries` must follow `base` without a gap. Those up to `commit` are known to be committed. */
  constructor(base: SnapshotMeta, entries: readonly RaftEntry[], commit: number, durability: Durability) {
    this.#durability = durability;
    this.#base = base.last;
    this.#snapshot = base;
    this.#commit = commit;
    this.#history = new MembershipHistory({ index: base.last.index, membership: base.membership });
    for (const entry of entries) this.#push(entry);
    invariant(
      commit >= base.last.index && commit <= this.last.index,
      `The log ends with entry ${this.last.index}, but entry ${commit} was committed`,
    );
  }

  /** The position before the first entry in memory. */
  get base(): Position {
    return this.#base;
  }

  get last(): Position {
    return this.#entries.at(-1) ?? this.#base;
  }

  get commit(): number {
    return this.#commit;
  }

  /** The latest snapshot, which is sent to peers that need entries at or before `base`. */
  get snapshot(): SnapshotMeta {
    return this.#snapshot;
  }

  get history(): Pick<MembershipHistory, "current" | "currentIndex"> {
    return this.#history;
  }

  get uncommittedBytes(): number {
    return this.#uncommittedBytes;
  }

  /** The entry at `index`. Undefined at or before the base, and after the last entry. */
  entry(index: number): RaftEntry | undefined {
    return this.#entries[index - this.#base.index - 1];
  }

  /** The term of the entry at `index`: 0 at index 0, and null if it is compacted or after the last entry. */
  termAt(index: number): number | null {
    if (index === this.#base.index) return this.#base.term;
    return this.entry(index)?.term ?? null;
  }

  has(position: Position): boolean {
    return this.termAt(position.index) === position.term;
  }

  /** The metadata for a snapshot taken at `index`, which must be in the log. */
  snapshotMetaAt(index: number): SnapshotMeta {
    const term = this.termAt(index);
    invariant(term !== null, `Entry ${index} is not in the log, which begins after ${this.#base.index}`);
    return { last: { index, term }, membership: this.#history.at(index) };
  }

  /**
   * The highest index up to `position.index` whose term is at most `position.term`. Used to skip conflicting entries
   * quickly. If that entry is compacted, returns an index before the base.
   */
  lastPossibleMatch(position: Position): number {
    for (let index = Math.min(position.index, this.last.index); index >= this.#base.index; index--) {
      const term = this.termAt(index);
      if (term !== null && term <= position.term) return index;
    }
    return Math.min(position.index, Math.max(0, this.#base.index - 1));
  }

  /** Entries after `index` up to `upTo` that fit in `maxBytes`. The first is returned even if it is larger. */
  entriesAfter(index: number, maxBytes = Infinity, upTo = this.last.index): readonly RaftEntry[] {
    const from = index - this.#base.index;
    invariant(
      from >= 0,
      `Entry ${index + 1} is no longer in the log, which begins after ${this.#base.index}`,
    );
    const to = upTo - this.#base.index;
    let end = from;
    for (let bytes = 0; end < to; end++) {
      const entry = this.#entries[end];
      if (entry === undefined) break;
      bytes += entryBytes(entry);
      if (bytes > maxBytes && end > from) break;
    }
    return this.#entries.slice(from, end);
  }

  /** Appends as the leader of `term`. */
  append(term: number, kind: EntryKind, payloads: readonly Uint8Array[]): Position {
    invariant(term >= this.last.term, `Term ${term} follows entries of term ${this.last.term}`);
    for (const payload of payloads) this.#push({ index: this.last.index + 1, term, kind, payload });
    return this.last;
  }

  /**
   * Appends the leader's entries after `previous`, which must be in the log. Matching entries are kept. The first
   * conflicting entry and all after it are replaced. A message without conflicts never truncates the log, because it
   * may be stale. Source: Raft paper, section 5.3 and figure 2.
   */
  accept(previous: Position, entries: readonly RaftEntry[]): void {
    invariant(this.has(previous), `Entries follow entry ${previous.index}, which is not in the log`);
    const firstNew = entries.findIndex((entry) => !this.has(entry));
    if (firstNew === -1) return;
    const firstNewIndex = previous.index + 1 + firstNew;
    if (firstNewIndex <= this.last.index) this.#truncateAfter(firstNewIndex - 1);
    for (const entry of entries.slice(firstNew)) this.#push(entry);
  }

  /** Advances the commit index. It never decreases. */
  commitTo(index: number): void {
    if (index <= this.#commit) return;
    invariant(
      index <= this.last.index,
      `Entry ${index} is committed, but the log ends with ${this.last.index}`,
    );
    for (let at = this.#commit + 1; at <= index; at++) this.#uncommittedBytes -= this.#bytesAt(at);
    this.#commit = index;
  }

  /** Replaces the whole log with a snapshot whose last entry the log does not contain. */
  restore(snapshot: SnapshotMeta): void {
    const { last, membership } = snapshot;
    invariant(last.index > this.#commit, `Snapshot ${last.index} is older than committed ${this.#commit}`);
    this.#base = last;
    this.#snapshot = snapshot;
    this.#entries = [];
    this.#commit = last.index;
    this.#uncommittedBytes = 0;
    this.#history = new MembershipHistory({ index: last.index, membership });
    this.#durability.replacedBy(snapshot);
  }

  /**
   * Discards entries up to `upTo`, given a durable snapshot at `snapshot`. The entries between the two are kept for
   * slightly lagging peers.
   */
  compact(upTo: number, snapshot: Position): void {
    invariant(
      upTo <= snapshot.index && snapshot.index <= this.#commit,
      `Compaction up to ${upTo} with a snapshot of ${snapshot.index}, where ${this.#commit} is committed`,
    );
    if (snapshot.index > this.#snapshot.last.index) {
      invariant(this.has(snapshot), `Snapshot ${snapshot.index} has term ${snapshot.term}, unlike the log`);
      this.#snapshot = this.snapshotMetaAt(snapshot.index);
    }
    const term = this.termAt(upTo);
    if (term === null) return;
    this.#entries = this.#entries.slice(upTo - this.#base.index);
    this.#base = { index: upTo, term };
    this.#history.compact(upTo);
  }

  #truncateAfter(index: number): void {
    invariant(
      index >= this.#commit,
      `Entry ${index + 1} is committed, but the leader sent a conflicting entry`,
    );
    for (let at = index + 1; at <= this.last.index; at++) this.#uncommittedBytes -= this.#bytesAt(at);
    this.#entries.length = index - this.#base.index;
    this.#history.truncateAfter(index);
    this.#durability.truncatedAfter(index);
  }

  #push(entry: RaftEntry): void {
    const { index, term } = this.last;
    invariant(entry.index === index + 1, `Entry ${entry.index} follows entry ${index}`);
    invariant(entry.term >= term, `Entry ${entry.index} has term ${entry.term}, after one of term ${term}`);
    this.#entries.push(entry);
    if (entry.index > this.#commit) this.#uncommittedBytes += entryBytes(entry);
    this.#history.append(entry);
  }

  #bytesAt(index: number): number {
    const entry = this.entry(index);
    return entry === undefined ? 0 : entryBytes(entry);
  }
}
