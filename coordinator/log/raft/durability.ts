import type { RaftEntry, HardState, Position } from "./entry.js";
import { invariant } from "./invariant.js";
import type { RaftMessage, SnapshotMeta } from "./message.js";
import type { RaftWrite } from "./ready.js";

type LogView = {
  readonly last: Position;
  readonly entriesAfter: (index: number) => readonly RaftEntry[];
};

type InFlightWrite = {
  readonly id: number;
  /** Last index that this write makes durable, excluding entries that were overwritten after it started. */
  last: number;
  readonly hardState: HardState;
  ageTicks: number;
};

/**
 * Tracks which entries are durable, which are being written, and which still need a write. At most one write is in
 * flight. An entry can be overwritten while it is being written (the ABA problem), so a truncation also lowers the
 * index that the in-flight write may report as durable.
 */
export class Durability {
  /** Last durable index. */
  #persistedIndex: number;
  /** Last index that is durable or part of the in-flight write. */
  #submittedIndex: number;
  #truncateAfter: number | null = null;
  #snapshot: SnapshotMeta | null = null;
  #hardState: HardState;
  #inFlight: InFlightWrite | null = null;
  #lastWriteId = 0;
  #requiredCommit = 0;

  constructor(last: number, hardState: HardState) {
    this.#persistedIndex = last;
    this.#submittedIndex = last;
    this.#hardState = hardState;
  }

  get persisted(): number {
    return this.#persistedIndex;
  }

  /** The durable term and vote. */
  get hardState(): HardState {
    return this.#hardState;
  }

  get isWriting(): boolean {
    return this.#inFlight !== null;
  }

  /** Age of the in-flight write, or 0 if there is none. */
  get writeTicks(): number {
    return this.#inFlight?.ageTicks ?? 0;
  }

  tick(): void {
    if (this.#inFlight !== null) this.#inFlight.ageTicks++;
  }

  /** Causes a write, unless the durable commit index has reached `index`. */
  requireCommit(index: number): void {
    this.#requiredCommit = index;
  }

  /** Records that the entries after `index` were overwritten or dropped. */
  truncatedAfter(index: number): void {
    this.#persistedIndex = Math.min(this.#persistedIndex, index);
    if (this.#inFlight !== null) this.#inFlight.last = Math.min(this.#inFlight.last, index);
    if (this.#submittedIndex <= index) return;
    this.#submittedIndex = index;
    this.#truncateAfter = Math.min(this.#truncateAfter ?? index, index);
  }

  /** Records that a snapshot replaced the whole log. */
  replacedBy(snapshot: SnapshotMeta): void {
    this.#persistedIndex = 0;
    if (this.#inFlight !== null) this.#inFlight.last = 0;
    this.#submittedIndex = snapshot.last.index;
    this.#truncateAfter = null;
    this.#snapshot = snapshot;
  }

  /** Starts the next write, with its deferred messages. Returns null if nothing changed or a write is in flight. */
  beginWrite(
    log: LogView,
    hardState: HardState,
    takeDeferred: () => readonly RaftMessage[],
  ): RaftWrite | null {
    if (this.#inFlight !== null || !this.#isDirty(log, hardState)) return null;
    const entries = log.entriesAfter(this.#submittedIndex);
    const write: RaftWrite = {
      id: ++this.#lastWriteId,
      ...(this.#snapshot === null ? {} : { snapshot: this.#snapshot }),
      ...(this.#truncateAfter === null ? {} : { truncateAfter: this.#truncateAfter }),
      entries,
      ...(isEqual(hardState, this.#hardState) ? {} : { hardState }),
      messages: takeDeferred(),
    };
    this.#inFlight = { id: write.id, last: log.last.index, hardState, ageTicks: 0 };
    this.#submittedIndex = log.last.index;
    this.#truncateAfter = null;
    this.#snapshot = null;
    return write;
  }

  /** Records that the write is durable. */
  finishWrite(id: number): void {
    invariant(
      this.#inFlight?.id === id,
      `Write ${id} was reported as durable, but it is not the write in progress`,
    );
    this.#persistedIndex = Math.max(this.#persistedIndex, this.#inFlight.last);
    this.#hardState = this.#inFlight.hardState;
    this.#inFlight = null;
  }

  /** A new commit index alone is written only on request: Raft does not need it, and it would double the fsyncs. */
  #isDirty(log: LogView, hardState: HardState): boolean {
    return (
      this.#snapshot !== null ||
      this.#truncateAfter !== null ||
      log.last.index > this.#submittedIndex ||
      this.#requiredCommit > this.#hardState.commit ||
      hardState.term !== this.#hardState.term ||
      hardState.vote !== this.#hardState.vote
    );
  }
}

function isEqual(left: HardState, right: HardState): boolean {
  return left.term === right.term && left.vote === right.vote && left.commit === right.commit;
}
