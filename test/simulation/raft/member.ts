import { ZERO_POSITION } from "../../../coordinator/log/raft/entry.js";
import type { RaftEntry } from "../../../coordinator/log/raft/entry.js";
import { InvariantViolation } from "../../../coordinator/log/raft/invariant.js";
import type { RaftConfig } from "../../../coordinator/log/raft/config.js";
import type { RaftMessage, RequestId, SnapshotMeta } from "../../../coordinator/log/raft/message.js";
import { RaftCore } from "../../../coordinator/log/raft/core.js";
import { isIdle } from "../../../coordinator/log/raft/ready.js";
import type { ForwardResult, ReadOutcome, Ready, RaftWrite } from "../../../coordinator/log/raft/ready.js";
import type { Random } from "../../../common/async/random.js";
import type { HistoryValue } from "../../support/linearizability/history.js";
import type { EventQueue } from "../health/timeline.js";
import type { AttemptOutcome } from "./client.js";
import { MemberDisk } from "./disk.js";
import { encodeKeyValueCommand, KeyValueStore } from "./key-value-store.js";
import type { KeyValueCommand, KeyValueResult } from "./key-value-store.js";
import type { RaftNetwork } from "./network.js";
import type { CheckedMember, RaftInvariantChecker } from "./invariant-checker.js";
import { Violation } from "./violation.js";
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

/** One simulated member: the real Raft core, and a runner that implements the `Ready` contract in virtual time. */
export class SimulatedRaftMember implements CheckedMember {
  readonly id: string;
  readonly disk: MemberDisk;
  core: RaftCore | null = null;
  machine = new KeyValueStore();
  readonly #options: SimulatedRaftMemberOptions;
  /** Increases with every start and crash. Callbacks scheduled by an earlier incarnation do nothing. */
  #incarnation = 0;
  #isPaused = false;
  #inbox: (() => void)[] = [];
  #missedTicks = 0;
  #isReadyDue = false;
  #isSnapshotting = false;
  #toApply: RaftEntry[] = [];
  #isApplying = false;
  /** Received snapshot data by index, kept until it is written, because an older snapshot may arrive meanwhile. */
  readonly #received = new Map<number, Uint8Array>();
  #waiting = new Map<number, PendingProposal[]>();
  #forwarded = new Map<number, (attempt: AttemptOutcome<KeyValueResult>) => void>();
  #reads = new Map<number, PendingRead>();
  #readsAt: { readonly index: number; readonly read: PendingRead }[] = [];
  #requests = 0;

  constructor(options: SimulatedRaftMemberOptions) {
    this.id = options.id;
    this.#options = options;
    this.disk = new MemberDisk((mode, run) => {
      const usual = 0.2 + options.random() * 3;
      options.timeline.in(mode === "slow" ? usual * 100 : usual, run);
    });
  }

  get isUp(): boolean {
    return this.core !== null;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  get isLeader(): boolean {
    return this.core?.role === "leader";
  }

  /** Starts from the state on disk. Does nothing if the disk is corrupted. */
  start(): void {
    if (this.core !== null || this.disk.isDamaged) return;
    const { timeline, random, config, tickMs } = this.#options;
    const incarnation = ++this.#incarnation;
    const { hardState, base, entries } = this.disk;
    this.#log("starts", { hardState, base: base.last, last: this.disk.last });
    this.machine = new KeyValueStore();
    if (this.disk.snapshot !== null) this.machine.restore(this.disk.snapshot);
    const core = this.#catchInvariants(
      () => new RaftCore({ ...config, id: this.id, random }, { hardState, base, entries: [...entries] }),
    );
    this.core = core;
    this.#options.observer.onStep(this);
    const tick = (): void => {
      if (incarnation !== this.#incarnation) return;
      if (this.#isPaused) this.#missedTicks++;
      else this.#call((running) => running.tick());
      timeline.in(tickMs, tick);
    };
    timeline.in(random() * tickMs, tick);
    this.#call(() => undefined);
  }

  /** A process crash or a power loss. */
  crash(): void {
    if (this.core === null) return;
    this.#log("crashes");
    this.#incarnation++;
    this.core = null;
    this.#isPaused = false;
    this.#inbox = [];
    this.#missedTicks = 0;
    this.#isReadyDue = this.#isSnapshotting = this.#isApplying = false;
    this.#toApply = [];
    this.#received.clear();
    this.#waiting.clear();
    this.#forwarded.clear();
    this.#reads.clear();
    this.#readsAt = [];
    this.disk.crash(this.#options.random);
    this.#options.observer.onPersisted(this);
    this.#options.onCrash(this.id);
  }

  /** Like SIGSTOP or a long garbage collection: time passes, nothing runs, and messages queue up. */
  pause(): void {
    if (this.core === null) return;
    this.#log("pauses");
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    const ticks = Math.min(this.#missedTicks, this.#options.catchUpTicks);
    this.#log("resumes", { ticks, messages: this.#inbox.length });
    this.#missedTicks = 0;
    const inbox = this.#inbox;
    this.#inbox = [];
    const isTickFirst = this.#options.random() < 0.5;
    const tick = (): void => {
      for (let count = 0; count < ticks; count++) this.#call((core) => core.tick());
    };
    if (isTickFirst) tick();
    for (const handle of inbox) handle();
    if (!isTickFirst) tick();
  }

  receive(message: RaftMessage, attachment: Uint8Array | null): void {
    this.#whenAwake(() => {
      if (message.kind === "installSnapshot" && attachment !== null) {
        this.#received.set(message.last.index, attachment);
      }
      this.#log(`gets ${message.kind}`, message);
      this.#call((core) => core.step(message));
    });
  }

  /** Reports that the connection to member `id` has closed. */
  disconnected(id: string): void {
    this.#whenAwake(() => {
      this.#log(`loses its connection to ${id}`);
      this.#call((core) => core.reportDisconnected(id));
    });
  }

  submit(command: KeyValueCommand, answer: (attempt: AttemptOutcome<KeyValueResult>) => void): void {
    this.#whenAwake(() => {
      const payload = encodeKeyValueCommand(command);
      const leaderId = this.core?.leaderId ?? null;
      if (this.isLeader || leaderId === null || this.#options.random() < 0.5) {
        this.#propose(payload, answer, leaderId);
        return;
      }
      const sequence = ++this.#requests;
      this.#forwarded.set(sequence, answer);
      this.#call((core) => core.forward(this.#request(sequence), payload));
    });
  }

  read(key: string, answer: (attempt: AttemptOutcome<HistoryValue>) => void): void {
    this.#whenAwake(() => {
      const sequence = ++this.#requests;
      this.#reads.set(sequence, { key, answer, commitBefore: this.#options.observer.commit });
      this.#call((core) => core.readIndex(this.#request(sequence)));
    });
  }

  /** Runs an operator's request on the core and traces its outcome. */
  callCore(name: string, work: (core: RaftCore) => unknown): void {
    this.#whenAwake(() =>
      this.#call((core) => {
        const outcome = work(core);
        this.#log(name, outcome);
      }),
    );
  }

  /** Starts a snapshot of the applied state. */
  snapshot(): void {
    const { core, machine, disk } = this;
    if (core === null || this.#isSnapshotting || machine.appliedIndex <= disk.base.last.index) return;
    const index = machine.appliedIndex;
    // A snapshot from the leader is still being written.
    if (index < core.base.index) return;
    const mark = core.snapshotMetaAt(index);
    const incarnation = this.#incarnation;
    this.#isSnapshotting = true;
    this.#log("snapshots", mark.last);
    disk.saveSnapshot(mark, machine.save(), () => {
      if (incarnation !== this.#incarnation) return;
      this.#whenAwake(() => {
        this.#isSnapshotting = false;
        // A snapshot from the leader may have been installed meanwhile.
        if (disk.base.last.index !== mark.last.index) return;
        const retained = Math.floor(this.#options.random() * 10);
        this.#call((running) => running.compact(Math.max(0, index - retained), mark.last));
      });
    });
  }

  #propose(
    payload: Uint8Array,
    answer: (attempt: AttemptOutcome<KeyValueResult>) => void,
    leaderId: string | null,
  ): void {
    this.#call((core) => {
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
    return { client: `${this.id}#${this.#incarnation}`, sequence };
  }

  #whenAwake(handle: () => void): void {
    if (this.core === null) return;
    if (this.#isPaused) this.#inbox.push(handle);
    else handle();
  }

  #call(work: (core: RaftCore) => void): void {
    const { core } = this;
    if (core === null) return;
    this.#catchInvariants(() => work(core));
    this.#options.observer.onStep(this);
    if (this.#isReadyDue) return;
    const { lazyMs, random, timeline } = this.#options;
    if (lazyMs === 0 || random() < 0.7) {
      this.#drain();
      return;
    }
    const incarnation = this.#incarnation;
    this.#isReadyDue = true;
    timeline.in(random() * lazyMs, () => {
      if (incarnation !== this.#incarnation) return;
      this.#isReadyDue = false;
      this.#whenAwake(() => this.#drain());
    });
  }

  #drain(): void {
    for (let rounds = 0; this.core !== null; rounds++) {
      const { core } = this;
      const ready = this.#catchInvariants(() => core.ready());
      this.#options.observer.onStep(this);
      if (isIdle(ready)) return;
      if (rounds > 1000) throw new Violation("ready ends", `${this.id} always wants more`);
      this.#handleReady(ready);
    }
  }

  #handleReady(ready: Ready): void {
    const { observer } = this.#options;
    if (ready.leadership !== null) this.#log("becomes", ready.leadership);
    if (ready.write !== null) observer.onWrite(this, ready.write);
    for (const message of ready.messages) this.#send(message);
    if (ready.write !== null) this.#write(ready.write);
    this.#toApply.push(...ready.committed);
    this.#scheduleApply();
    for (const outcome of ready.reads) this.#endRead(outcome);
    for (const result of ready.forwarded) this.#endForwarded(result);
  }

  #send(message: RaftMessage): void {
    const { network, observer } = this.#options;
    observer.onSend(this, message);
    if (message.kind !== "installSnapshot") {
      network.send(message);
      return;
    }
    const { base, snapshot } = this.disk;
    network.send({ ...message, ...base }, snapshot);
    this.#snapshotSent(message.to);
  }

  /** The runner learns whether the snapshot was transferred, which does not imply that it is installed. */
  #snapshotSent(to: string): void {
    const { timeline, network, random } = this.#options;
    const incarnation = this.#incarnation;
    timeline.in(5 + random() * 50, () => {
      if (incarnation !== this.#incarnation) return;
      const isSent = network.isOpen(this.id, to) && random() > network.dropRate;
      this.#whenAwake(() => this.#call((core) => core.reportSnapshot(to, isSent)));
    });
  }

  #write(write: RaftWrite): void {
    const incarnation = this.#incarnation;
    this.#log("writes", write);
    const data = write.snapshot === undefined ? null : this.#dataOf(write.snapshot);
    this.disk.write(write, data, () => {
      this.#options.observer.onPersisted(this);
      if (incarnation !== this.#incarnation) return;
      this.#whenAwake(() => {
        if (data !== null) this.#restore(data);
        for (const message of write.messages) this.#send(message);
        this.#call((core) => core.persisted(write.id));
      });
    });
  }

  #dataOf(mark: SnapshotMeta): Uint8Array {
    const data = this.#received.get(mark.last.index);
    if (data === undefined)
      throw new Violation("a snapshot has data", `${this.id} writes snapshot ${mark.last.index}`);
    for (const index of this.#received.keys()) if (index <= mark.last.index) this.#received.delete(index);
    return data;
  }

  #restore(data: Uint8Array): void {
    const before = this.machine.appliedIndex;
    this.machine.restore(data);
    const { appliedIndex } = this.machine;
    if (appliedIndex < before)
      throw new Violation("the machine never goes back", `${this.id}: ${before} → ${appliedIndex}`);
    this.#toApply = this.#toApply.filter((entry) => entry.index > appliedIndex);
    for (const [index, waiting] of this.#waiting) {
      if (index > appliedIndex) continue;
      this.#waiting.delete(index);
      for (const { answer } of waiting) answer({ kind: "unknown", leaderId: null });
    }
    this.#call((core) => core.applied(appliedIndex));
    this.#completeReads();
  }

  #scheduleApply(): void {
    const { lazyMs, random, timeline } = this.#options;
    if (this.#toApply.length === 0 || this.#isApplying) return;
    if (lazyMs === 0 || random() < 0.6) {
      this.#applyAll();
      return;
    }
    const incarnation = this.#incarnation;
    this.#isApplying = true;
    timeline.in(random() * lazyMs * 4, () => {
      if (incarnation !== this.#incarnation) return;
      this.#isApplying = false;
      this.#whenAwake(() => this.#applyAll());
    });
  }

  #applyAll(): void {
    const { observer, snapshotEntries } = this.#options;
    const entries = this.#toApply;
    this.#toApply = [];
    for (const entry of entries) {
      observer.onApply(this, entry, this.machine.appliedIndex);
      const result = this.machine.apply(entry);
      for (const { term, answer } of this.#waiting.get(entry.index) ?? [])
        answer(
          term === entry.term
            ? { kind: "done", value: result }
            : { kind: "lost", leaderId: this.core?.leaderId ?? null },
        );
      this.#waiting.delete(entry.index);
    }
    const { appliedIndex } = this.machine;
    if (entries.length > 0) this.#call((core) => core.applied(appliedIndex));
    this.#completeReads();
    if (appliedIndex - this.disk.base.last.index >= snapshotEntries) this.snapshot();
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

  #catchInvariants<T>(work: () => T): T {
    try {
      return work();
    } catch (thrown) {
      if (thrown instanceof InvariantViolation)
        throw new Violation("the core's own invariants", `${this.id}: ${thrown.message}`);
      throw thrown;
    }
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
