import type { Clock } from "../../../common/async/clock.js";
import { RunningTime } from "../../../common/async/deadline.js";
import type { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { ConditionVariable } from "../condition-variable.js";
import { pendingOnFullDiskError, stoppingError } from "../log-errors.js";
import { LogWriter } from "./log-writer.js";
import type { DiskMonitor } from "./log-writer.js";
import type { ProposalQueue } from "./proposals.js";
import type { PeerActivity } from "./raft-log-status.js";
import type { RaftCore } from "../raft/core.js";
import { NO_MEMBERS } from "../raft/membership/membership.js";
import type { Membership } from "../raft/membership/membership.js";
import type { RaftMessage, MessageOf, SnapshotMeta } from "../raft/message.js";
import { isIdle } from "../raft/ready.js";
import type { LeadershipView, Ready, RaftWrite } from "../raft/ready.js";
import type { ReadBarriers } from "./read-barriers.js";
import type { ByteChunks } from "../replicated-log.js";
import { IncomingSnapshots, SnapshotSender } from "./snapshots.js";
import { isDiskFull } from "../storage/disk.js";
import type { LogStorage, PendingSnapshot } from "../storage/log-storage.js";
import { Ticker } from "./timing.js";
import type { PeerTransport, TransportHandler } from "../transport/peer-transport.js";

/** The components that `openRaftLog` creates for one member. */
export type RaftParts = {
  readonly memberId: string;
  readonly core: RaftCore;
  readonly storage: LogStorage;
  readonly diskMonitor: DiskMonitor;
  readonly transport: PeerTransport;
  /** See `RaftCore.setPatience`. Default: 1. */
  readonly patience?: (() => number) | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
};

type RaftRunnerOptions = RaftParts & {
  readonly proposals: ProposalQueue;
  readonly reads: ReadBarriers;
  readonly activity: PeerActivity;
  readonly tickMs: number;
  readonly electionMs: number;
  /** Called when the entries up to `index` are committed and readable. */
  readonly onDelivered: (index: number) => void;
  readonly onLeadership: () => void;
  /** Called when the log stops permanently, after a bug or an error that leaves the disk contents undefined. */
  readonly onFailure: (failure: unknown) => void;
};

/** The leader of a single-member tier sends no heartbeats, so its ticks are this many times longer to save CPU. */
const SINGLE_MEMBER_TICK_FACTOR = 10;
/** A longer time between two ticks is a stall. */
const SLEEP_TICKS_MAX = 15;
/** The commit index is stored with the next entry, or by itself once nothing has been committed for this long. */
const PERSIST_COMMIT_AFTER_MS = 250;

/**
 * The event loop that drives the Raft core. Each input (message, tick, proposal, completed write) is followed by an
 * iteration that carries out the core's `ready()` output. Iterations are synchronous, so none of them sees a partly
 * updated state.
 */
export class RaftRunner implements TransportHandler {
  readonly #options: RaftRunnerOptions;
  /** The clock for proposal and read timeouts. It does not count the time during which the process was stalled. */
  readonly time: RunningTime;
  readonly #ticker: Ticker;
  readonly #stateChange: ConditionVariable;
  readonly #writer: LogWriter;
  readonly #incomingSnapshots = new IncomingSnapshots();
  readonly #snapshotSender: SnapshotSender;
  readonly #abort = new AbortController();
  #isScheduled = false;
  #isStopped = false;
  #deliveredAtMs = 0;
  #writing: Promise<void> | null = null;
  #transportMembership: Membership = NO_MEMBERS;
  #loggedLeaderId: string | null = null;

  constructor(options: RaftRunnerOptions) {
    this.#options = options;
    const { storage, transport, clock, logger } = options;
    const { signal } = this.#abort;
    this.time = new RunningTime(clock, SLEEP_TICKS_MAX * options.tickMs);
    this.#stateChange = new ConditionVariable(clock);
    this.#writer = new LogWriter({
      ...options,
      incomingSnapshots: this.#incomingSnapshots,
      onDiskFull: (error, isFirst) => this.#onDiskFull(error, isFirst),
      signal,
    });
    this.#snapshotSender = new SnapshotSender({ storage, transport, clock, logger, signal });
    transport.start(this);
    this.#ticker = new Ticker({
      clock,
      tickMs: () =>
        this.#isSingleMemberLeader ? SINGLE_MEMBER_TICK_FACTOR * options.tickMs : options.tickMs,
      onWake: () => this.wake(),
      onTicks: (count) => this.#onTicks(count),
    });
    this.wake();
  }

  /** If the disk is full, retries the pending write now. */
  retryDisk(): void {
    this.#writer.retry();
  }

  /** Schedules an iteration after the pending I/O events, so that concurrent inputs share a write and a message. */
  wake(): void {
    if (this.#isScheduled || this.#isStopped) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#runOrFail(() => this.#iterate());
    });
  }

  /** Resolves with true once `isTrue` holds, or with false after `timeoutMs` or when the loop stops. */
  until(isTrue: () => boolean, timeoutMs: number): Promise<boolean> {
    return this.#stateChange.until(isTrue, timeoutMs);
  }

  /** Resolves after the next iteration, after `timeoutMs`, or when the loop stops. */
  async nextIteration(timeoutMs: number): Promise<void> {
    let checks = 0;
    await this.until(() => checks++ > 0, timeoutMs);
  }

  onMessages(messages: readonly RaftMessage[]): void {
    this.#ticker.advance();
    this.#runOrFail(() => {
      for (const message of messages) this.#step(message);
    });
    this.wake();
  }

  async onSnapshot(message: MessageOf<"installSnapshot">, data: ByteChunks): Promise<void> {
    const { core, storage } = this.#options;
    const { last, membership, term } = message;
    const staged = await storage.stageSnapshot({ last, data }, membership).catch((thrown: unknown) => {
      if (storage.failure !== null) this.#fail(storage.failure);
      // Only a successful write clears the disk-full state, so set it only if this member must write again.
      const isNeeded = term >= core.term && last.index > core.lastPosition.index;
      if (isDiskFull(thrown) && isNeeded) this.#writer.markFull(thrown);
      throw thrown;
    });
    await this.#offerSnapshot(message, staged).finally(() => void storage.discardSnapshot(staged));
  }

  async #offerSnapshot(message: MessageOf<"installSnapshot">, staged: PendingSnapshot): Promise<void> {
    const { core, storage } = this.#options;
    const { last } = message;
    let installed = Promise.resolve();
    this.#ticker.advance();
    this.#runOrFail(() => {
      this.#step(message);
      const isAccepted = core.base.index === last.index && core.lastPosition.index === last.index;
      if (isAccepted && last.index > storage.base.index) {
        installed = this.#incomingSnapshots.add(staged);
      }
    });
    if (this.#isStopped) throw notInstalledError();
    this.wake();
    await installed;
  }

  onUnreachable(peer: string): void {
    this.#runOrFail(() => this.#options.core.reportUnreachable(peer));
    this.wake();
  }

  onDisconnected(peer: string): void {
    this.#ticker.advance();
    this.#options.activity.onDisconnected(peer);
    this.#runOrFail(() => this.#options.core.reportDisconnected(peer));
    this.wake();
  }

  /** Stops the loop, and waits for the write in flight. */
  async stop(): Promise<void> {
    this.#halt();
    await this.#writing;
  }

  #step(message: RaftMessage): void {
    const { core, activity, proposals } = this.#options;
    activity.onMessage(message.from);
    if (message.kind === "timeoutNow") activity.onLeadershipTransfer(message.from);
    if (message.kind === "proposeReply" && message.term < core.term) proposals.onLateReply(message);
    core.step(message);
  }

  get #isSingleMemberLeader(): boolean {
    const { core } = this.#options;
    return core.role === "leader" && core.membership.length === 1;
  }

  #onTicks(count: number): void {
    const { core, proposals, reads } = this.#options;
    this.time.tick();
    this.#runOrFail(() => {
      core.setPatience(this.#options.patience?.() ?? 1);
      for (let tick = 0; tick < count; tick++) core.tick();
      const isQuiet = this.time.nowMs() - this.#deliveredAtMs >= PERSIST_COMMIT_AFTER_MS;
      // A single member commits its whole log again when it starts.
      if (isQuiet && core.membership.length > 1) core.persistCommit();
      proposals.tick(this.time.nowMs());
      reads.tick(this.time.nowMs());
    });
  }

  #iterate(): void {
    const { core, proposals, reads } = this.#options;
    this.#ticker.advance();
    if (!this.#shouldDeferProposals) proposals.submit(core);
    reads.submit(core);
    this.#processReady();
  }

  /**
   * A single member holds proposals back during a write, so that they all share the next one. With peers, proposals are
   * submitted immediately, because they can be replicated in the meantime.
   */
  get #shouldDeferProposals(): boolean {
    return this.#writing !== null && this.#transportMembership.length < 2;
  }

  #processReady(): void {
    const { core, proposals, reads } = this.#options;
    for (let ready = core.ready(); !isIdle(ready); ready = core.ready()) this.#handleReady(ready);
    if (proposals.settle(core)) this.wake();
    this.#updatePeers();
    // Ticks retry and expire the pending requests.
    const isQuiet = proposals.isEmpty && reads.isEmpty && !this.#isSingleMemberLeader;
    if (!this.#isStopped) this.#ticker.sleep(isQuiet ? core.ticksToWake : 1);
    this.#stateChange.check();
  }

  #handleReady(ready: Ready): void {
    const { core, proposals, reads } = this.#options;
    this.#send(ready.messages);
    if (ready.write !== null) {
      this.#writing = this.#persist(ready.write);
    }
    const last = ready.committed.at(-1);
    if (last !== undefined) {
      core.applied(last.index);
      this.#deliveredAtMs = this.time.nowMs();
      this.#options.onDelivered(last.index);
    }
    for (const outcome of ready.reads) reads.onOutcome(outcome);
    for (const result of ready.forwarded) proposals.onForwarded(result, core.term);
    if (ready.leadership !== null) this.#onLeadership(ready.leadership);
  }

  #onLeadership(view: LeadershipView): void {
    const { proposals, reads, logger, onLeadership } = this.#options;
    const level = view.leaderId === this.#loggedLeaderId ? "debug" : "info";
    logger[level]("raft.leadership", { role: view.role, term: view.term, leader: view.leaderId });
    if (view.role === "preCandidate") this.#logSilence(this.#loggedLeaderId);
    this.#loggedLeaderId = view.leaderId;
    // Also without a leader, so that the queued proposals share the first write of the next one.
    proposals.resume();
    reads.resume();
    this.wake();
    onLeadership();
  }

  /** Names the cause of an election. The transport logs a lost connection itself. */
  #logSilence(peer: string | null): void {
    const { core, activity, logger, electionMs } = this.#options;
    const address = core.membership.find(({ id }) => id === peer)?.address;
    const silentMs = Math.round(activity.silentMs(peer ?? "") ?? 0);
    if (address !== undefined && silentMs >= electionMs)
      logger.warn("raft.peer_slow", { peer, address, problem: `no heartbeat for ${silentMs} ms` });
  }

  #updatePeers(): void {
    const { core, transport, memberId } = this.#options;
    const { membership } = core;
    if (membership === this.#transportMembership) return;
    this.#transportMembership = membership;
    transport.setPeers(membership.filter(({ id }) => id !== memberId));
  }

  #send(messages: readonly RaftMessage[]): void {
    if (messages.length === 0) return;
    const nonSnapshots = messages.filter((message) => message.kind !== "installSnapshot");
    this.#options.transport.send(nonSnapshots);
    for (const message of messages) {
      if (message.kind === "installSnapshot") void this.#sendSnapshot(message);
    }
  }

  async #sendSnapshot(message: MessageOf<"installSnapshot">): Promise<void> {
    const isInstalled = await this.#snapshotSender.send(message);
    // The core does not send this peer another snapshot until it has the result.
    this.#runOrFail(() => this.#options.core.reportSnapshot(message.to, isInstalled));
    this.wake();
  }

  async #persist(write: RaftWrite): Promise<void> {
    try {
      await this.#writer.write(write);
    } catch (thrown) {
      this.#fail(thrown);
      return;
    }
    if (this.#isStopped) return;
    this.#writing = null;
    this.#ticker.advance();
    this.#runOrFail(() => {
      this.#options.core.persisted(write.id);
      this.#send(write.messages);
      if (write.snapshot !== undefined) this.#onInstalled(write.snapshot);
      // Queued proposals are not submitted yet, so that the callers resolved here can join the same batch.
      this.#processReady();
    });
    if (this.#options.proposals.hasQueued) this.wake();
  }

  #onDiskFull(error: ClusterduckError, isFirst: boolean): void {
    const { core, proposals } = this.#options;
    // Another member may have disk space.
    if (isFirst) this.#runOrFail(() => core.transferLeadership());
    // A follower's proposals can still commit on the other members' disks.
    if (core.role === "leader" || core.leaderId === null) {
      proposals.rejectQueued(error);
      proposals.rejectSubmitted(pendingOnFullDiskError(error));
    }
    this.#stateChange.check();
    this.wake();
  }

  #onInstalled({ last }: SnapshotMeta): void {
    const { core, onDelivered, logger } = this.#options;
    this.#incomingSnapshots.onInstalled(last.index);
    core.applied(last.index);
    onDelivered(last.index);
    logger.info("raft.snapshot_installed", { index: last.index, term: last.term });
  }

  #runOrFail(work: () => void): void {
    if (this.#isStopped) return;
    try {
      work();
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  #fail(thrown: unknown): void {
    if (this.#isStopped) return;
    this.#halt();
    this.#options.logger.error("raft.failed", { error: thrown });
    this.#options.onFailure(thrown);
  }

  #halt(): void {
    this.#isStopped = true;
    this.#ticker.stop();
    this.#abort.abort();
    this.#incomingSnapshots.rejectAll(notInstalledError());
    this.#stateChange.close();
  }
}

function notInstalledError(): ClusterduckError {
  return stoppingError("Cannot install a snapshot");
}
