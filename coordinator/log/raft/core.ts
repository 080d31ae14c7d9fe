import type { RaftConfig, RestoredState } from "./config.js";
import type { RaftEntry, Position } from "./entry.js";
import { invariant } from "./invariant.js";
import type { Membership, MembershipChange } from "./membership/membership.js";
import type { RaftMessage, RequestId, SnapshotMeta } from "./message.js";
import type {
  LeadershipView,
  MembershipResult,
  ProposeResult,
  Ready,
  RaftRole,
  TransferResult,
} from "./ready.js";
import { receive } from "./receive.js";
import { ForwardedRequests } from "./forwarded-requests.js";
import { RoleMachine } from "./roles.js";
import { LocalMember } from "./local-member.js";
import { peerStatus } from "./status.js";
import type { RaftStatus } from "./status.js";

/**
 * The Raft state machine of one member. The runner feeds it messages and ticks, and `ready()` returns what to write,
 * send and apply. It is deterministic: no clock, no I/O, and only injected randomness. Sources: Ongaro and Ousterhout,
 * "In Search of an Understandable Consensus Algorithm" (2014, here "Raft paper"); Ongaro, "Consensus: Bridging Theory
 * and Practice" (2014, "dissertation").
 *
 * Every method may throw InvariantViolation, after which the process must exit.
 */
export class RaftCore {
  readonly #self: LocalMember;
  readonly #roles: RoleMachine;
  readonly #forwarded: ForwardedRequests;
  #deliveredIndex: number;
  #appliedIndex: number;
  #reportedLeadership: LeadershipView;

  constructor(config: RaftConfig, restored: RestoredState) {
    this.#self = new LocalMember(config, restored);
    this.#reportedLeadership = { role: "follower", term: this.#self.term, leaderId: null };
    this.#forwarded = new ForwardedRequests(this.#self);
    this.#roles = new RoleMachine(this.#self, this.#forwarded);
    this.#deliveredIndex = restored.base.last.index;
    this.#appliedIndex = restored.base.last.index;
  }

  // Inputs from the clock and the transport

  /** Processes a message from a peer. */
  step(message: RaftMessage): void {
    receive({ self: this.#self, roles: this.#roles, forwarded: this.#forwarded }, message);
  }

  /** Advances time by one tick. After a process stall, the runner must replay only a few of the missed ticks. */
  tick(): void {
    this.#self.durability.tick();
    this.#forwarded.tick();
    this.#roles.tick();
  }

  /**
   * Extends this member's timeouts while its host is short of CPU time. It would be no better a leader than a slow one,
   * and an election adds work. It still votes for a member that has timed out.
   */
  setPatience(factor: number): void {
    this.#self.patience = factor;
  }

  /** Reports that the transport dropped messages to a peer. */
  reportUnreachable(peer: string): void {
    this.#roles.leader?.reportUnreachable(peer);
  }

  /**
   * Reports that an established connection to a peer closed, as when its process exits. If the peer is the
   * leader, this member campaigns without waiting for the election timeout. Pre-vote prevents disruption while a quorum
   * is still in contact with the leader.
   */
  reportDisconnected(peer: string): void {
    this.#roles.onDisconnected(peer);
  }

  /** Reports the outcome of a snapshot transfer. Must be called for every `installSnapshot` that was sent. */
  reportSnapshot(peer: string, isInstalled: boolean): void {
    this.#roles.leader?.reportSnapshot(peer, isInstalled);
  }

  // Requests from the application

  /** Starts an election now. Does nothing if this member is the leader or is not eligible. */
  campaign(): void {
    this.#roles.campaign();
  }

  /** Appends all payloads as commands, or none of them. Only the leader accepts proposals. */
  propose(payloads: readonly Uint8Array[]): ProposeResult {
    invariant(payloads.length > 0, "A proposal has at least one payload");
    return this.#roles.leader?.propose(payloads) ?? { isAccepted: false, reason: "notLeader" };
  }

  /**
   * Proposes locally on the leader, or else forwards to the leader once. `Ready.forwarded` reports the outcome. A retry
   * after `unknown` may append the payload twice, so the payload needs a request ID that the state machine
   * deduplicates. Source: dissertation, section 6.3.
   */
  forward(request: RequestId, payload: Uint8Array): void {
    const { leader } = this.#roles;
    if (leader === null) this.#forwarded.propose(request, payload);
    else this.#self.outbox.forwarded.push({ request, outcome: leader.proposeOnce(request, payload) });
  }

  proposeMembership(change: MembershipChange): MembershipResult {
    return this.#roles.leader?.proposeMembership(change) ?? { isAccepted: false, reason: "notLeader" };
  }

  /** Requests the index that a linearizable read must wait for. The result arrives in `Ready.reads`. */
  readIndex(request: RequestId): void {
    const { leader } = this.#roles;
    if (leader === null) this.#forwarded.read(request);
    else leader.read({ from: this.#self.id, request });
  }

  /** Transfers leadership to a voter, by default the most up-to-date one. Proposals are refused meanwhile. */
  transferLeadership(to?: string): TransferResult {
    return this.#roles.leader?.transferTo(to) ?? { isAccepted: false, reason: "notLeader" };
  }

  // Work for the runner, and its completion

  /** Returns the work that has accumulated since the last call. */
  ready(): Ready {
    this.#roles.leader?.flush();
    const { outbox, durability, log, hardState } = this.#self;
    const write = durability.beginWrite(log, hardState, () => outbox.deferred.splice(0));
    const messages = outbox.messages.splice(0);
    // Deferred messages (votes and acknowledgements) wait for the disk. With no write in flight, all state is durable.
    const deferred = durability.isWriting ? [] : outbox.deferred.splice(0);
    return {
      messages: [...messages, ...deferred],
      write,
      committed: this.#takeCommitted(),
      reads: outbox.reads.splice(0),
      forwarded: outbox.forwarded.splice(0),
      leadership: this.#takeLeadershipChange(),
    };
  }

  /** Writes the commit index even without new entries, so that a restart without a leader finds all committed ones. */
  persistCommit(): void {
    this.#self.durability.requireCommit(this.#self.hardState.commit);
  }

  /** Reports that the write is durable. */
  persisted(writeId: number): void {
    this.#self.durability.finishWrite(writeId);
    this.#roles.onPersisted();
  }

  /** Reports that the state machine has applied entries, or a snapshot, up to `index`. */
  applied(index: number): void {
    invariant(
      index >= this.#appliedIndex && index <= this.#deliveredIndex,
      `Entry ${index} was reported as applied, expected an index from ${this.#appliedIndex} to ${this.#deliveredIndex}`,
    );
    this.#appliedIndex = index;
  }

  /**
   * Discards entries up to `upTo`. `snapshot` is the position of a durable snapshot, and must already have been
   * applied. Keeping some entries before it lets slightly lagging peers catch up without a snapshot transfer.
   */
  compact(upTo: number, snapshot: Position): void {
    invariant(snapshot.index <= this.#appliedIndex, `Snapshot ${snapshot.index} is not applied yet`);
    this.#self.log.compact(upTo, snapshot);
  }

  // Read-only state

  get role(): RaftRole {
    return this.#roles.state.name;
  }

  get term(): number {
    return this.#self.term;
  }

  /** Without further input, only the last of this many ticks can have an effect. Valid after `ready()`. */
  get ticksToWake(): number {
    return this.#roles.ticksToWake;
  }

  /** Null if no leader is known. */
  get leaderId(): string | null {
    return this.#self.leaderId;
  }

  get commitIndex(): number {
    return this.#self.log.commit;
  }

  /** The position before the first entry in memory. */
  get base(): Position {
    return this.#self.log.base;
  }

  get lastPosition(): Position {
    return this.#self.lastPosition;
  }

  /** The latest membership in the log. It takes effect when appended, even before it is committed. */
  get membership(): Membership {
    return this.#self.membership;
  }

  /** The entry at `index`. Undefined at or before `base`, and after the last entry. */
  entry(index: number): RaftEntry | undefined {
    return this.#self.log.entry(index);
  }

  /** The term of the entry at `index`: 0 at index 0, and null for an index outside the log. */
  termAt(index: number): number | null {
    return this.#self.log.termAt(index);
  }

  /** The metadata for a snapshot taken at `index`, which must be in the log. */
  snapshotMetaAt(index: number): SnapshotMeta {
    return this.#self.log.snapshotMetaAt(index);
  }

  status(): RaftStatus {
    const { id, vote, log, durability, membership, lastPosition } = this.#self;
    const { state, leader, leadership } = this.#roles;
    return {
      ...leadership,
      id,
      vote,
      commit: log.commit,
      applied: this.#appliedIndex,
      persisted: durability.persisted,
      base: log.base,
      last: lastPosition,
      snapshot: log.snapshot.last,
      membership,
      membershipIndex: log.history.currentIndex,
      uncommittedBytes: log.uncommittedBytes,
      writeTicks: durability.writeTicks,
      transferringTo: leader?.transferringTo ?? null,
      votes: "election" in state ? state.election.votes : [],
      peers: leader === null ? [] : [...leader.peers].map(([peer, progress]) => peerStatus(peer, progress)),
    };
  }

  /**
   * Returns only entries that are also durable locally, or a restart could find the state machine ahead of the log.
   * Skips entries that an installed snapshot covers.
   */
  #takeCommitted(): readonly RaftEntry[] {
    const { log, durability, config } = this.#self;
    this.#deliveredIndex = Math.max(this.#deliveredIndex, log.base.index);
    const upTo = Math.min(log.commit, durability.persisted);
    const committed = log.entriesAfter(this.#deliveredIndex, config.maxCommittedBytes, upTo);
    this.#deliveredIndex += committed.length;
    return committed;
  }

  #takeLeadershipChange(): LeadershipView | null {
    const now = this.#roles.leadership;
    const reported = this.#reportedLeadership;
    if (now.role === reported.role && now.term === reported.term && now.leaderId === reported.leaderId)
      return null;
    this.#reportedLeadership = now;
    return now;
  }
}
