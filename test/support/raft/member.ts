import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import { RaftCore } from "../../../coordinator/log/raft/core.js";
import type { RaftEntry } from "../../../coordinator/log/raft/entry.js";
import type { RaftMessage, SnapshotMeta } from "../../../coordinator/log/raft/message.js";
import { isIdle } from "../../../coordinator/log/raft/ready.js";
import type { RaftWrite, Ready } from "../../../coordinator/log/raft/ready.js";
import type { MemberDisk } from "./disk.js";
import { must } from "../violation.js";

/**
 * The real Raft core, with a runner that follows the `Ready` contract and a disk that survives a crash. A subclass
 * supplies the state machine and the network, and decides when things happen: on a test's request, or by a seed.
 */
export abstract class RaftMember {
  readonly id: string;
  readonly disk: MemberDisk;
  /** Null while the member is down. */
  core: RaftCore | null = null;
  /** Increases with every start and crash. Callbacks of an earlier incarnation do nothing. */
  protected incarnation = 0;
  readonly #config: RaftConfig;
  /** What waits for the end of a pause. Null while the member is not paused. */
  #inbox: (() => void)[] | null = null;
  #isReadyDue = false;
  #isSnapshotting = false;
  #isApplying = false;
  #toApply: RaftEntry[] = [];
  /** Received snapshot data by index, kept until it is written, because an older snapshot may arrive meanwhile. */
  readonly #received = new Map<number, Uint8Array>();

  constructor(config: RaftConfig, disk: MemberDisk) {
    this.id = config.id;
    this.#config = config;
    this.disk = disk;
  }

  protected abstract get appliedIndex(): number;
  protected abstract apply(entry: RaftEntry): void;
  protected abstract save(): Uint8Array;
  protected abstract restore(data: Uint8Array, mark: SnapshotMeta): void;
  protected abstract send(message: RaftMessage): void;
  /** Returns true if it will call `run` later, and false if the work is to be done now. */
  protected abstract postpone(work: "ready" | "apply", run: () => void): boolean;
  /** Called before a `Ready` is processed. */
  protected abstract onReady(ready: Ready): void;
  /** Called after a `Ready` is processed. */
  protected onProcessed?(ready: Ready): void;
  /** Called after every call into the core. */
  protected onStep?(): void;
  /** Called when the disk has changed, by a completed write or a crash. */
  protected onPersisted?(): void;
  /** Called when the state machine has caught up, from entries or from a snapshot. */
  protected onApplied?(source: "entries" | "snapshot"): void;

  get isPaused(): boolean {
    return this.#inbox !== null;
  }

  /** Starts the core from the state on disk. */
  protected boot(): void {
    const { hardState, base, entries } = this.disk;
    this.incarnation++;
    this.core = new RaftCore(this.#config, { hardState, base, entries: [...entries] });
    this.onStep?.();
  }

  /** Loses all state that is not on disk. `random` decides how much of each write in flight survives. */
  protected halt(random: () => number): void {
    this.incarnation++;
    this.core = null;
    this.#inbox = null;
    this.#isReadyDue = this.#isSnapshotting = this.#isApplying = false;
    this.#toApply = [];
    this.#received.clear();
    this.disk.crash(random);
    this.onPersisted?.();
  }

  /** Like SIGSTOP or a long garbage collection: nothing runs, and messages queue up. */
  protected sleep(): void {
    this.#inbox ??= [];
  }

  /** Ends a pause, and returns the work that has queued up. */
  protected wake(): readonly (() => void)[] {
    const inbox = this.#inbox ?? [];
    this.#inbox = null;
    return inbox;
  }

  protected whenAwake(handle: () => void): void {
    if (this.core === null) return;
    if (this.#inbox === null) handle();
    else this.#inbox.push(handle);
  }

  /** Wraps a callback so that it does nothing after a crash. */
  protected unlessCrashed(run: () => void): () => void {
    const { incarnation } = this;
    return () => {
      if (incarnation === this.incarnation) run();
    };
  }

  /** Passes a message to the core. @param data The content of a snapshot. */
  protected step(message: RaftMessage, data: Uint8Array | null): void {
    if (message.kind === "installSnapshot" && data !== null) this.#received.set(message.last.index, data);
    this.call((core) => core.step(message));
  }

  /** Calls the core, then processes its `Ready` output. */
  protected call(work: (core: RaftCore) => void): void {
    if (this.core === null) return;
    work(this.core);
    this.onStep?.();
    if (this.#isReadyDue) return;
    const later = this.unlessCrashed(() => {
      this.#isReadyDue = false;
      this.whenAwake(() => this.#drain());
    });
    this.#isReadyDue = this.postpone("ready", later);
    if (!this.#isReadyDue) this.#drain();
  }

  /**
   * Starts a snapshot of the applied state, and returns its position. Returns null if none is due.
   * @param keptEntries How many entries before the snapshot stay in memory.
   */
  protected startSnapshot(keptEntries: () => number): SnapshotMeta | null {
    const { core, disk, appliedIndex } = this;
    if (core === null || this.#isSnapshotting || appliedIndex <= disk.base.last.index) return null;
    // A snapshot from the leader is still being written.
    if (appliedIndex < core.base.index) return null;
    const mark = core.snapshotMetaAt(appliedIndex);
    this.#isSnapshotting = true;
    const compact = (): void => {
      this.#isSnapshotting = false;
      // A snapshot from the leader may have been installed meanwhile.
      if (disk.base.last.index !== mark.last.index) return;
      const through = Math.max(0, appliedIndex - keptEntries());
      this.call((running) => running.compact(through, mark.last));
    };
    disk.saveSnapshot(
      mark,
      this.save(),
      this.unlessCrashed(() => this.whenAwake(compact)),
    );
    return mark;
  }

  #drain(): void {
    for (let rounds = 0; this.core !== null; rounds++) {
      const ready = this.core.ready();
      this.onStep?.();
      if (isIdle(ready)) return;
      must(rounds <= 1000, "ready ends", () => `${this.id} always wants more`);
      this.onReady(ready);
      for (const message of ready.messages) this.send(message);
      if (ready.write !== null) this.#write(ready.write);
      this.#toApply.push(...ready.committed);
      this.#scheduleApply();
      this.onProcessed?.(ready);
    }
  }

  #write(write: RaftWrite): void {
    const { snapshot } = write;
    const data = snapshot === undefined ? null : this.#takeData(snapshot);
    const finish = this.unlessCrashed(() =>
      this.whenAwake(() => {
        if (snapshot !== undefined && data !== null) this.#install(data, snapshot);
        for (const message of write.messages) this.send(message);
        this.call((core) => core.persisted(write.id));
      }),
    );
    this.disk.write(write, data, () => {
      this.onPersisted?.();
      finish();
    });
  }

  #takeData({ last }: SnapshotMeta): Uint8Array {
    const data = this.#received.get(last.index);
    must(data !== undefined, "a snapshot has data", () => `${this.id} writes snapshot ${last.index}`);
    for (const index of this.#received.keys()) if (index <= last.index) this.#received.delete(index);
    return data;
  }

  #install(data: Uint8Array, mark: SnapshotMeta): void {
    const before = this.appliedIndex;
    this.restore(data, mark);
    const { appliedIndex } = this;
    must(
      appliedIndex >= before,
      "the machine never goes back",
      () => `${this.id}: ${before} → ${appliedIndex}`,
    );
    this.#toApply = this.#toApply.filter((entry) => entry.index > appliedIndex);
    this.call((core) => core.applied(appliedIndex));
    this.onApplied?.("snapshot");
  }

  #scheduleApply(): void {
    if (this.#toApply.length === 0 || this.#isApplying) return;
    const later = this.unlessCrashed(() => {
      this.#isApplying = false;
      this.whenAwake(() => this.#applyAll());
    });
    this.#isApplying = this.postpone("apply", later);
    if (!this.#isApplying) this.#applyAll();
  }

  #applyAll(): void {
    const entries = this.#toApply.splice(0);
    for (const entry of entries) this.apply(entry);
    const { appliedIndex } = this;
    if (entries.length > 0) this.call((core) => core.applied(appliedIndex));
    this.onApplied?.("entries");
  }
}
