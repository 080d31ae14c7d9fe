import { ZERO_POSITION } from "../../../coordinator/log/raft/entry.js";
import type { RaftEntry } from "../../../coordinator/log/raft/entry.js";
import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import type { RaftMessage, RequestId } from "../../../coordinator/log/raft/message.js";
import type { RaftCore } from "../../../coordinator/log/raft/core.js";
import type { ForwardResult, ReadOutcome, Ready } from "../../../coordinator/log/raft/ready.js";
import type { Random } from "../../../common/async/random.js";
import type { HistoryValue } from "../../support/linearizability/history.js";
import { MemberDisk } from "../../support/raft/disk.js";
import { RaftMember } from "../../support/raft/member.js";
import type { EventQueue } from "../health/timeline.js";
import type { AttemptOutcome } from "./client.js";
import { encodeKeyValueCommand, KeyValueStore } from "./key-value-store.js";
import type { KeyValueCommand, KeyValueResult } from "./key-value-store.js";
import type { RaftNetwork } from "./network.js";
import type { CheckedMember, RaftInvariantChecker } from "./invariant-checker.js";
import type { Trace } from "./trace.js";

export type SimulatedRaftMemberOptions = {
  readonly id: string;
  readonly config: Omit<RaftConfig, "id" | "random">;
  readonly timeline: EventQueue;
  readonly random: Random;
  readonly network: RaftNetwork;
  readonly observer: RaftInvariantChecker;
  readonly trace: Trace;
  /** The length of one tick of this member's clock. */
  readonly tickMs: number;
  /** The longest delay between a call into the core and processing its `Ready`. Applying may wait four times this. */
  readonly lazyMs: number;
  /** Entries between two snapshots. */
  readonly snapshotEntries: number;
  /** The maximum number of missed ticks that are replayed after a pause. */
  readonly catchUpTicks: number;
  readonly onCrash: (id: string) => void;
};

type PendingProposal = {
  readonly term: number;
  readonly answer: (attempt: AttemptOutcome<KeyValueResult>) => void;
};
type PendingRead = {
  readonly key: string;
  readonly commitBefore: number;
  readonly answer: (attempt: AttemptOutcome<HistoryValue>) => void;
};

/** A member in virtual time, with random delays. It serves a key-value store, and reports to the invariant checker. */
export class SimulatedRaftMember extends RaftMember implements CheckedMember {
  machine = new KeyValueStore();
  readonly #options: SimulatedRaftMemberOptions;
  #missedTicks = 0;
  #waiting = new Map<number, PendingProposal[]>();
  #forwarded = new Map<number, (attempt: AttemptOutcome<KeyValueResult>) => void>();
  #reads = new Map<number, PendingRead>();
  #readsAt: { readonly index: number; readonly read: PendingRead }[] = [];
  #requests = 0;

  constructor(options: SimulatedRaftMemberOptions) {
    const { id, config, random, timeline } = options;
    const disk = new MemberDisk((mode, run) => {
      const usual = 0.2 + random() * 3;
      timeline.in(mode === "slow" ? usual * 100 : usual, run);
    });
    super({ ...config, id, random }, disk);
    this.#options = options;
  }

  get isUp(): boolean {
    return this.core !== null;
  }

  get isLeader(): boolean {
    return this.core?.role === "leader";
  }

  /** Starts from the state on disk. Does nothing if the disk is corrupted. */
  start(): void {
    if (this.core !== null || this.disk.isDamaged) return;
    const { timeline, random, tickMs } = this.#options;
    const { hardState, base, last, snapshot } = this.disk;
    this.#log("starts", { hardState, base: base.last, last });
    this.machine = new KeyValueStore();
    if (snapshot !== null) this.machine.restore(snapshot);
    this.boot();
    const tick = this.unlessCrashed(() => {
      if (this.isPaused) this.#missedTicks++;
      else this.call((core) => core.tick());
      timeline.in(tickMs, tick);
    });
    timeline.in(random() * tickMs, tick);
    this.call(() => undefined);
  }

  /** A process crash or a power loss. */
  crash(): void {
    if (this.core === null) return;
    this.#log("crashes");
    this.#missedTicks = 0;
    this.#waiting.clear();
    this.#forwarded.clear();
    this.#reads.clear();
    this.#readsAt = [];
    this.halt(this.#options.random);
    this.#options.onCrash(this.id);
  }

  pause(): void {
    if (this.core === null) return;
    this.#log("pauses");
    this.sleep();
  }

  resume(): void {
    if (!this.isPaused) return;
    const inbox = this.wake();
    const ticks = Math.min(this.#missedTicks, this.#options.catchUpTicks);
    this.#log("resumes", { ticks, messages: inbox.length });
    this.#missedTicks = 0;
    const isTickFirst = this.#options.random() < 0.5;
    const tick = (): void => {
      for (let count = 0; count < ticks; count++) this.call((core) => core.tick());
    };
    if (isTickFirst) tick();
    for (const handle of inbox) handle();
    if (!isTickFirst) tick();
  }

  receive(message: RaftMessage, attachment: Uint8Array | null): void {
    this.whenAwake(() => {
      this.#log(`gets ${message.kind}`, message);
      this.step(message, attachment);
    });
  }

  /** Reports that the connection to member `id` has closed. */
  disconnected(id: string): void {
    this.whenAwake(() => {
      this.#log(`loses its connection to ${id}`);
      this.call((core) => core.reportDisconnected(id));
    });
  }

  submit(command: KeyValueCommand, answer: (attempt: AttemptOutcome<KeyValueResult>) => void): void {
    this.whenAwake(() => {
      const payload = encodeKeyValueCommand(command);
      const leaderId = this.core?.leaderId ?? null;
      if (this.isLeader || leaderId === null || this.#options.random() < 0.5) {
        this.#propose(payload, answer, leaderId);
        return;
      }
      const sequence = ++this.#requests;
      this.#forwarded.set(sequence, answer);
      this.call((core) => core.forward(this.#request(sequence), payload));
    });
  }

  read(key: string, answer: (attempt: AttemptOutcome<HistoryValue>) => void): void {
    this.whenAwake(() => {
      const sequence = ++this.#requests;
      this.#reads.set(sequence, { key, answer, commitBefore: this.#options.observer.commit });
      this.call((core) => core.readIndex(this.#request(sequence)));
    });
  }

  /** Runs an operator's request on the core and traces its outcome. */
  callCore(name: string, work: (core: RaftCore) => unknown): void {
    this.whenAwake(() =>
      this.call((core) => {
        const outcome = work(core);
        this.#log(name, outcome);
      }),
    );
  }

  /** Starts a snapshot of the applied state. */
  snapshot(): void {
    const mark = this.startSnapshot(() => Math.floor(this.#options.random() * 10));
    if (mark !== null) this.#log("snapshots", mark.last);
  }

  #propose(
    payload: Uint8Array,
    answer: (attempt: AttemptOutcome<KeyValueResult>) => void,
    leaderId: string | null,
  ): void {
    this.call((core) => {
      const result = core.propose([payload]);
      if (result.isAccepted) this.#awaitApplied(result.first.index, { term: result.first.term, answer });
      else answer({ kind: "refused", leaderId });
    });
  }

  #awaitApplied(index: number, waiting: PendingProposal): void {
    // A forwarded command may be applied locally before the leader's response arrives.
    if (index <= this.machine.appliedIndex) waiting.answer({ kind: "unknown", leaderId: null });
    else this.#waiting.set(index, [...(this.#waiting.get(index) ?? []), waiting]);
  }

  #request(sequence: number): RequestId {
    return { client: `${this.id}#${this.incarnation}`, sequence };
  }

  protected get appliedIndex(): number {
    return this.machine.appliedIndex;
  }

  protected postpone(work: "ready" | "apply", run: () => void): boolean {
    const { lazyMs, random, timeline } = this.#options;
    if (lazyMs === 0 || random() < (work === "ready" ? 0.7 : 0.6)) return false;
    timeline.in(random() * lazyMs * (work === "ready" ? 1 : 4), run);
    return true;
  }

  protected onReady({ leadership, write }: Ready): void {
    if (leadership !== null) this.#log("becomes", leadership);
    if (write === null) return;
    this.#options.observer.onWrite(this, write);
    this.#log("writes", write);
  }

  protected override onProcessed({ reads, forwarded }: Ready): void {
    for (const outcome of reads) this.#endRead(outcome);
    for (const result of forwarded) this.#endForwarded(result);
  }

  protected override onStep(): void {
    this.#options.observer.onStep(this);
  }

  protected override onPersisted(): void {
    this.#options.observer.onPersisted(this);
  }

  protected override onApplied(source: "entries" | "snapshot"): void {
    this.#completeReads();
    const sinceSnapshot = this.appliedIndex - this.disk.base.last.index;
    if (source === "entries" && sinceSnapshot >= this.#options.snapshotEntries) this.snapshot();
  }

  protected send(message: RaftMessage): void {
    const { timeline, network, observer, random } = this.#options;
    observer.onSend(this, message);
    if (message.kind !== "installSnapshot") {
      network.send(message);
      return;
    }
    network.send({ ...message, ...this.disk.base }, this.disk.snapshot);
    // The runner learns whether the snapshot was transferred, which does not imply that it is installed.
    const report = (): void => {
      const isSent = network.isOpen(this.id, message.to) && random() > network.dropRate;
      this.whenAwake(() => this.call((core) => core.reportSnapshot(message.to, isSent)));
    };
    timeline.in(5 + random() * 50, this.unlessCrashed(report));
  }

  protected save(): Uint8Array {
    return this.machine.save();
  }

  protected restore(data: Uint8Array): void {
    this.machine.restore(data);
    for (const [index, waiting] of this.#waiting) {
      if (index > this.appliedIndex) continue;
      this.#waiting.delete(index);
      for (const { answer } of waiting) answer({ kind: "unknown", leaderId: null });
    }
  }

  protected apply(entry: RaftEntry): void {
    this.#options.observer.onApply(this, entry, this.appliedIndex);
    const result = this.machine.apply(entry);
    for (const { term, answer } of this.#waiting.get(entry.index) ?? [])
      answer(
        term === entry.term
          ? { kind: "done", value: result }
          : { kind: "lost", leaderId: this.core?.leaderId ?? null },
      );
    this.#waiting.delete(entry.index);
  }

  #endRead(outcome: ReadOutcome): void {
    const { sequence } = outcome.request;
    const read = this.#reads.get(sequence);
    this.#reads.delete(sequence);
    if (read === undefined) return;
    if (outcome.kind === "failed") {
      read.answer({ kind: "refused", leaderId: this.core?.leaderId ?? null });
      return;
    }
    this.#options.observer.onRead(this.id, outcome.index, read.commitBefore);
    this.#readsAt.push({ index: outcome.index, read });
    this.#completeReads();
  }

  #completeReads(): void {
    const { machine } = this;
    const due = this.#readsAt.filter(({ index }) => index <= machine.appliedIndex);
    if (due.length === 0) return;
    this.#readsAt = this.#readsAt.filter(({ index }) => index > machine.appliedIndex);
    for (const { read } of due) read.answer({ kind: "done", value: machine.read(read.key) });
  }

  #endForwarded({ request, outcome }: ForwardResult): void {
    const answer = this.#forwarded.get(request.sequence);
    this.#forwarded.delete(request.sequence);
    if (answer === undefined) return;
    if (outcome.kind === "appended")
      this.#awaitApplied(outcome.position.index, { term: outcome.position.term, answer });
    else answer({ kind: outcome.kind, leaderId: null });
  }

  #log(what: string, detail: unknown = null): void {
    this.#options.trace.add(this.#options.timeline.nowMs, this.id, what, detail);
  }
}

/** Initializes a founding member's disk with the committed entries of the initial membership. */
export function bootstrapDisk(disk: MemberDisk, entries: readonly RaftEntry[]): void {
  const last = entries.at(-1) ?? { ...ZERO_POSITION };
  disk.entries = [...entries];
  disk.hardState = { term: last.term, vote: null, commit: last.index };
}
