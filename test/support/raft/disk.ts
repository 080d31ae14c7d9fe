import { ZERO_POSITION, NO_HARD_STATE } from "../../../coordinator/log/raft/entry.js";
import type { RaftEntry, HardState, Position } from "../../../coordinator/log/raft/entry.js";
import { NO_MEMBERS } from "../../../coordinator/log/raft/membership/membership.js";
import type { SnapshotMeta } from "../../../coordinator/log/raft/message.js";
import type { RaftWrite } from "../../../coordinator/log/raft/ready.js";

type Job = { readonly steps: (() => void)[]; readonly done: () => void };

/** `hung`: nothing completes. `full`: new writes wait for space. `slow`: a hundred times the usual latency. */
export type DiskMode = "works" | "slow" | "hung" | "full";

/**
 * A member's storage, with the guarantees of the real one. A write is one checksummed frame, so a crash keeps all of it
 * or none. A snapshot becomes durable before the rest of its write. Whether a write in flight survives a crash is
 * random.
 */
export class MemberDisk {
  hardState: HardState = NO_HARD_STATE;
  base: SnapshotMeta = { last: ZERO_POSITION, membership: NO_MEMBERS };
  snapshot: Uint8Array | null = null;
  /** The entries after `base`, without gaps. */
  entries: RaftEntry[] = [];
  mode: DiskMode = "works";
  /** The disk is corrupted, so the checksum fails and the member refuses to start. */
  isDamaged = false;
  readonly #jobs = new Set<Job>();
  readonly #waiting: Job[] = [];
  readonly #schedule: (mode: "works" | "slow", run: () => void) => void;

  /** @param schedule Runs a callback after the latency of a write and a sync. */
  constructor(schedule: (mode: "works" | "slow", run: () => void) => void) {
    this.#schedule = schedule;
  }

  get last(): Position {
    return this.entries.at(-1) ?? this.base.last;
  }

  /** Undefined if the index is beyond the log or has been compacted. */
  termAt(index: number): number | undefined {
    if (index === this.base.last.index) return this.base.last.term;
    return this.entries[index - this.base.last.index - 1]?.term;
  }

  holds(position: Position): boolean {
    return position.index <= this.base.last.index || this.termAt(position.index) === position.term;
  }

  /** @param data The content of the snapshot, if the write has one. */
  write(write: RaftWrite, data: Uint8Array | null, done: () => void): void {
    const steps: (() => void)[] = [];
    const { snapshot } = write;
    if (snapshot !== undefined) {
      steps.push(() => {
        this.base = snapshot;
        this.snapshot = data;
        this.entries = [];
      });
    }
    steps.push(() => {
      if (write.truncateAfter !== undefined)
        this.entries.length = Math.min(
          this.entries.length,
          Math.max(0, write.truncateAfter - this.base.last.index),
        );
      this.entries.push(...write.entries);
      if (write.hardState !== undefined) this.hardState = write.hardState;
    });
    this.#begin({ steps, done });
  }

  /** Saves a local snapshot and drops the entries that it covers. Does nothing if a newer snapshot exists. */
  saveSnapshot(mark: SnapshotMeta, data: Uint8Array, done: () => void): void {
    const step = (): void => {
      const dropped = mark.last.index - this.base.last.index;
      if (dropped <= 0) return;
      this.entries = this.entries.slice(dropped);
      this.base = mark;
      this.snapshot = data;
    };
    this.#begin({ steps: [step], done });
  }

  /** A crash or power loss. Of each write in flight, a random prefix of the steps survives. */
  crash(random: () => number): void {
    for (const job of this.#jobs) {
      const count = Math.floor(random() * (job.steps.length + 1));
      for (const step of job.steps.slice(0, count)) step();
    }
    this.#jobs.clear();
    this.#waiting.length = 0;
  }

  setMode(mode: DiskMode): void {
    this.mode = mode;
    if (mode === "hung" || mode === "full") return;
    for (const job of this.#waiting.splice(0)) this.#run(job, mode);
  }

  #begin(job: Job): void {
    this.#jobs.add(job);
    if (this.mode === "works" || this.mode === "slow") this.#run(job, this.mode);
    else this.#waiting.push(job);
  }

  #run(job: Job, mode: "works" | "slow"): void {
    this.#schedule(mode, () => {
      if (!this.#jobs.has(job)) return;
      if (this.mode === "hung") {
        this.#waiting.push(job);
        return;
      }
      this.#jobs.delete(job);
      for (const step of job.steps) step();
      job.done();
    });
  }
}
