import { randomUUID } from "node:crypto";
import { CommittedEntries } from "../committed-entries.js";
import { LeadershipListeners } from "../leadership-listeners.js";
import { assertFitsInEntry, logFailedError, stoppingError } from "../log-errors.js";
import { MembershipChanges } from "./membership-changes.js";
import { ProposalQueue } from "./proposals.js";
import { PeerActivity, raftLogStatus } from "./raft-log-status.js";
import type { RaftLogStatus } from "./raft-log-status.js";
import { NO_PAYLOAD } from "../raft/entry.js";
import { voterIds } from "../raft/membership/membership.js";
import type { MembershipChange } from "../raft/membership/membership.js";
import { ReadBarriers } from "./read-barriers.js";
import type { Leadership, LogEntry, LogPosition, LogSnapshot, ReplicatedLog } from "../replicated-log.js";
import { RaftRunner } from "./raft-runner.js";
import type { RaftParts } from "./raft-runner.js";
import { assertSnapshotAllowed, compactionIndex } from "./snapshots.js";
import type { Ticks } from "./timing.js";

/** A `ReplicatedLog` whose status includes the Raft details. */
export interface RaftLog extends ReplicatedLog {
  status(): RaftLogStatus;
}

/** Limit on unsettled proposals. Equal to the Raft core's limit on uncommitted entries. */
const MAX_PENDING_BYTES = 64 * 1024 * 1024;
/** How long a closing member waits for its proposals in flight, after any leadership transfer. */
const SHUTDOWN_GRACE_MS = 500;

type EmbeddedRaftLogOptions = RaftParts & {
  readonly ticks: Ticks;
  /** How long a proposal or a read may wait for a leader and a quorum. */
  readonly timeoutMs: number;
};

/** Implements `ReplicatedLog` with the embedded Raft core. Create it with `openRaftLog`. */
export class EmbeddedRaftLog implements RaftLog {
  readonly #options: EmbeddedRaftLogOptions;
  readonly #proposals: ProposalQueue;
  readonly #reads: ReadBarriers;
  readonly #activity: PeerActivity;
  readonly #runner: RaftRunner;
  readonly #membership: MembershipChanges;
  readonly #committed: CommittedEntries;
  readonly #listeners: LeadershipListeners;
  /** The last index that is both committed and on the local disk. */
  #deliveredIndex: number;
  #failure: unknown = null;
  #isStopping = false;
  #closing: Promise<void> | null = null;

  constructor(options: EmbeddedRaftLogOptions) {
    const { memberId, storage, clock, logger, ticks, timeoutMs } = options;
    this.#options = options;
    this.#deliveredIndex = storage.base.index;
    this.#listeners = new LeadershipListeners(logger);
    this.#committed = new CommittedEntries({
      commitIndex: () => this.#deliveredIndex,
      baseIndex: () => storage.base.index,
      entry: (index) => this.#entry(index),
    });
    const clientId = `${memberId}/${randomUUID()}`;
    this.#proposals = new ProposalQueue(clientId, { maxPendingBytes: MAX_PENDING_BYTES, timeoutMs });
    this.#reads = new ReadBarriers(clientId, timeoutMs);
    this.#activity = new PeerActivity(clock);
    const electionMs = ticks.electionTicks * ticks.tickMs;
    this.#runner = new RaftRunner({
      ...options,
      proposals: this.#proposals,
      reads: this.#reads,
      activity: this.#activity,
      tickMs: ticks.tickMs,
      electionMs,
      onDelivered: (index) => {
        this.#deliveredIndex = index;
        this.#committed.wakeReaders();
      },
      onLeadership: () => this.#announceLeadership(),
      onFailure: (failure) => this.#onFailure(failure),
    });
    this.#membership = new MembershipChanges({
      ...options,
      runner: this.#runner,
      electionMs,
      throwIfStopped: (action) => this.#throwIfStopped(action),
    });
  }

  /** Waits for a sole voter to become the leader, else returns. @throws ClusterduckError DISK_FULL, DISK_FAILED. */
  async waitUntilReady(): Promise<void> {
    const { core, diskMonitor, memberId, timeoutMs } = this.#options;
    const isSoleVoter = voterIds(core.membership).every((id) => id === memberId);
    if (core.membership.length === 0 || !isSoleVoter) return;
    await this.#runner.until(
      () =>
        diskMonitor.fullError !== null ||
        (core.role === "leader" && this.#deliveredIndex === core.lastPosition.index),
      timeoutMs,
    );
    const problem = diskMonitor.fullError ?? this.#failure;
    if (problem === null) return;
    this.#isStopping = true;
    await this.#runner.stop();
    throw problem instanceof Error ? problem : logFailedError("Cannot open the log", problem);
  }

  async propose(payload: Uint8Array): Promise<LogPosition> {
    this.#throwIfStopped("Cannot commit the change");
    assertFitsInEntry(payload);
    const proposal = this.#proposals.add(payload, this.#runner.time.nowMs());
    // Disk space may have been freed since the last attempt.
    this.#runner.retryDisk();
    this.#runner.wake();
    return proposal;
  }

  entries(afterIndex: number, signal: AbortSignal): AsyncIterable<LogEntry> {
    return this.#committed.read(afterIndex, signal);
  }

  async readBarrier(): Promise<number> {
    this.#throwIfStopped("Cannot read the latest state");
    const barrier = this.#reads.add(this.#runner.time.nowMs());
    this.#runner.wake();
    return barrier;
  }

  loadSnapshot(): Promise<LogSnapshot | null> {
    return this.#options.storage.loadSnapshot();
  }

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    const { core, storage } = this.#options;
    const { last } = snapshot;
    assertSnapshotAllowed(core, last, {
      snapshotIndex: storage.base.index,
      deliveredIndex: this.#deliveredIndex,
    });
    const { membership } = core.snapshotMetaAt(last.index);
    try {
      await storage.saveSnapshot(snapshot, membership);
    } catch (thrown) {
      if (storage.failure !== null) this.#onFailure(storage.failure);
      throw thrown;
    }
    if (this.#failure !== null) return;
    this.#proposals.settle(core);
    core.compact(compactionIndex(core, last.index), last);
  }

  leadership(): Leadership {
    const { term, leaderId, role } = this.#options.core;
    // A stopping leader still reports itself as the leader, until it has transferred leadership.
    const isStoppingFollower = this.#isStopping && role !== "leader";
    if (this.#failure !== null || isStoppingFollower) return { leaderId: null, term, isLeader: false };
    return { leaderId, term, isLeader: role === "leader" };
  }

  onLeadership(callback: (leadership: Leadership) => void): () => void {
    return this.#listeners.add(callback);
  }

  members(): readonly string[] {
    return voterIds(this.#options.core.membership);
  }

  status(): RaftLogStatus {
    const { core, storage, diskMonitor, transport } = this.#options;
    return raftLogStatus({
      core: core.status(),
      storage,
      activity: this.#activity,
      trouble: diskMonitor.trouble,
      links: transport.links(),
      deliveredIndex: this.#deliveredIndex,
    });
  }

  changeMembership(change: MembershipChange): Promise<void> {
    return this.#membership.changeMembership(change);
  }

  transferLeadership(to: string | null): Promise<void> {
    return this.#membership.transferLeadership(to);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  #entry(index: number): LogEntry | undefined {
    const entry = this.#options.storage.entry(index);
    if (entry === undefined) return undefined;
    const payload = entry.kind === "command" ? entry.payload : NO_PAYLOAD;
    return { index: entry.index, term: entry.term, payload };
  }

  async #close(): Promise<void> {
    const { transport, storage } = this.#options;
    this.#isStopping = true;
    this.#proposals.rejectQueued(stoppingError("Cannot commit the change"));
    if (this.#failure === null) {
      await this.#membership.transferBeforeShutdown();
      await this.#runner.until(() => this.#proposals.isEmpty, SHUTDOWN_GRACE_MS);
    }
    transport.setPeers([]);
    await this.#runner.stop();
    this.#proposals.rejectQueued(stoppingError("Cannot commit the change"));
    this.#proposals.rejectSubmitted(stoppingError("Cannot confirm whether the change was committed"));
    this.#reads.rejectAll(stoppingError("Cannot read the latest state"));
    await transport.close();
    await storage.close();
    this.#announceLeadership();
    this.#committed.close(null);
  }

  #onFailure(failure: unknown): void {
    if (this.#failure !== null) return;
    this.#failure = failure;
    const error = logFailedError("Cannot commit the change", failure);
    this.#proposals.rejectQueued(error);
    this.#proposals.rejectSubmitted(error);
    this.#reads.rejectAll(logFailedError("Cannot read the latest state", failure));
    this.#committed.close(error);
    void this.#runner.stop();
    void this.#options.transport.close();
    this.#announceLeadership();
  }

  #announceLeadership(): void {
    this.#listeners.announce(this.leadership());
  }

  #throwIfStopped(action: string): void {
    if (this.#failure !== null) throw logFailedError(action, this.#failure);
    if (this.#isStopping) throw stoppingError(action);
  }
}
