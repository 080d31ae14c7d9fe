import { RAFT_DEFAULTS } from "../../../coordinator/log/raft/config.js";
import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import { RaftCore } from "../../../coordinator/log/raft/core.js";
import { ZERO_POSITION, NO_HARD_STATE } from "../../../coordinator/log/raft/entry.js";
import type { RaftEntry, HardState } from "../../../coordinator/log/raft/entry.js";
import type { Membership } from "../../../coordinator/log/raft/membership/membership.js";
import type { RaftMessage, SnapshotMeta } from "../../../coordinator/log/raft/message.js";
import type {
  ForwardResult,
  LeadershipView,
  ReadOutcome,
  RaftWrite,
} from "../../../coordinator/log/raft/ready.js";

/** An output of the Raft core that the runner has collected for the test. */
export type CoreEvent =
  | { readonly kind: "applied"; readonly entry: RaftEntry }
  | { readonly kind: "installed"; readonly snapshot: SnapshotMeta }
  | { readonly kind: "read"; readonly outcome: ReadOutcome }
  | { readonly kind: "forwarded"; readonly result: ForwardResult }
  | { readonly kind: "leadership"; readonly view: LeadershipView };

export type SteppedMemberOptions = {
  readonly id: string;
  readonly membership: Membership;
  /** The fixed value of `random()`, from 0 to below 1. It sets the jitter of the member's election timeout. */
  readonly patience: number;
  readonly config: Partial<RaftConfig>;
  readonly send: (message: RaftMessage) => void;
};

/** A Raft core with a runner that follows the `Ready` contract, and an in-memory disk that survives a crash. */
export class SteppedMember {
  readonly id: string;
  readonly #options: SteppedMemberOptions;
  readonly disk: { hardState: HardState; base: SnapshotMeta; entries: readonly RaftEntry[] };
  #core: RaftCore;
  #write: RaftWrite | null = null;
  #events: CoreEvent[] = [];
  /** If true, a write completes only when `persist` is called. */
  isDiskSlow = false;
  isDown = false;

  constructor(options: SteppedMemberOptions) {
    this.id = options.id;
    this.#options = options;
    this.disk = {
      hardState: NO_HARD_STATE,
      base: { last: ZERO_POSITION, membership: options.membership },
      entries: [],
    };
    this.#core = this.#start();
  }

  get core(): RaftCore {
    return this.#core;
  }

  get isWriting(): boolean {
    return this.#write !== null;
  }

  /** Processes the core's `Ready` output until there is none left, or until it has to wait for a slow disk. */
  run(): void {
    if (this.isDown) return;
    for (;;) {
      const ready = this.#core.ready();
      for (const message of ready.messages) this.#options.send(message);
      for (const outcome of ready.reads) this.#events.push({ kind: "read", outcome });
      for (const result of ready.forwarded) this.#events.push({ kind: "forwarded", result });
      if (ready.leadership !== null) {
        this.#events.push({ kind: "leadership", view: ready.leadership });
      }
      for (const entry of ready.committed) {
        this.#events.push({ kind: "applied", entry });
        this.#core.applied(entry.index);
      }
      if (ready.write !== null) this.#write = ready.write;
      if (this.#write !== null && !this.isDiskSlow) this.#finishWrite(this.#write);
      else if (ready.committed.length === 0) return;
    }
  }

  /** Completes the pending write of a slow disk. */
  persist(): void {
    if (this.#write !== null) this.#finishWrite(this.#write);
    this.run();
  }

  takeHappenings(): readonly CoreEvent[] {
    return this.#events.splice(0);
  }

  /** Takes a snapshot at the applied index, and keeps `keptEntries` entries before it in memory. */
  snapshot(keptEntries: number): void {
    const { applied } = this.#core.status();
    const mark = this.#core.snapshotMetaAt(applied);
    this.disk.entries = this.disk.entries.filter((entry) => entry.index > mark.last.index);
    this.disk.base = mark;
    this.#core.compact(Math.max(this.#core.base.index, applied - keptEntries), mark.last);
  }

  /** Loses all state that is not on disk. */
  crash(): void {
    this.isDown = true;
    this.#write = null;
    this.#events = [];
  }

  restart(): void {
    this.isDown = false;
    this.#core = this.#start();
  }

  /** Restarts with an empty disk and this initial membership. */
  wipe(membership: Membership): void {
    this.disk.hardState = NO_HARD_STATE;
    this.disk.base = { last: ZERO_POSITION, membership };
    this.disk.entries = [];
    this.restart();
  }

  #start(): RaftCore {
    const { id, patience, config } = this.#options;
    const defaults = { ...RAFT_DEFAULTS, heartbeatTicks: 1, electionTicks: 10 };
    return new RaftCore({ ...defaults, ...config, id, random: () => patience }, this.disk);
  }

  #finishWrite(write: RaftWrite): void {
    this.#write = null;
    if (write.snapshot !== undefined) {
      this.disk.base = write.snapshot;
      this.disk.entries = [];
      this.#events.push({ kind: "installed", snapshot: write.snapshot });
    }
    const kept = this.disk.entries.filter((entry) => entry.index <= (write.truncateAfter ?? Infinity));
    this.disk.entries = [...kept, ...write.entries];
    if (write.hardState !== undefined) this.disk.hardState = write.hardState;
    for (const message of write.messages) this.#options.send(message);
    this.#core.persisted(write.id);
    if (write.snapshot !== undefined) this.#core.applied(write.snapshot.last.index);
  }
}
