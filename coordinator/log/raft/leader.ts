import { entryBytes, NO_PAYLOAD } from "./entry.js";
import type { EntryKind, Position } from "./entry.js";
import { encodeMembership } from "./membership/membership.js";
import type { MembershipChange } from "./membership/membership.js";
import type { AppendReply, ForwardOutcome, HeartbeatReply, ProposalRefusal, RequestId } from "./message.js";
import { ReadQueue } from "./read-queue.js";
import type { PendingRead } from "./read-queue.js";
import { validateReconfiguration } from "./membership/reconfiguration.js";
import { Replication } from "./replication/replication.js";
import { requestKey } from "./forwarded-requests.js";
import type { MembershipResult, ProposeResult, TransferResult } from "./ready.js";
import type { LocalMember } from "./local-member.js";
import { LeadershipTransfer } from "./leadership-transfer.js";

/** How many forwarded proposals of this term are remembered for deduplication. */
const MAX_REMEMBERED_PROPOSALS = 4096;

/**
 * The leader's volatile state, created on winning an election and discarded on stepping down. Peer progress, pending
 * reads and a leadership transfer therefore never carry over into another term.
 */
export class RaftLeader {
  readonly #self: LocalMember;
  readonly #replication: Replication;
  readonly #reads = new ReadQueue();
  readonly #acceptedForwards = new Map<string, Position>();
  readonly #transfer: LeadershipTransfer;
  #ticksSinceHeartbeat = 0;
  /** Nothing was expected from any peer at the last `flush`, so their silence since then does not count. */
  #isIdle = false;

  /** Appends a no-op, because entries of earlier terms commit only with an entry of the current term. */
  constructor(self: LocalMember) {
    this.#self = self;
    this.#replication = new Replication(self);
    this.#transfer = new LeadershipTransfer(self, this.#replication);
    this.#append("noop", [NO_PAYLOAD]);
  }

  get peers(): Replication["peers"] {
    return this.#replication.peers;
  }

  /** The target of the leadership transfer in progress, or null if there is none. */
  get transferringTo(): string | null {
    return this.#transfer.successor;
  }

  /** Whether this leader's own removal or demotion is committed. */
  get isRemoved(): boolean {
    const { log, isVoter } = this.#self;
    return !isVoter && log.history.currentIndex <= log.commit;
  }

  get ticksToHeartbeat(): number {
    const { heartbeatTicks, idleHeartbeatTicks = heartbeatTicks } = this.#self.config;
    return (this.#isIdle ? idleHeartbeatTicks : heartbeatTicks) - this.#ticksSinceHeartbeat;
  }

  /** Appends all payloads or none. */
  propose(payloads: readonly Uint8Array[]): ProposeResult {
    const reason = this.#refusalReason(payloads);
    if (reason !== null) return { isAccepted: false, reason };
    const first = { index: this.#self.log.last.index + 1, term: this.#self.term };
    this.#append("command", payloads);
    return { isAccepted: true, first };
  }

  /** Like `propose`, but idempotent: a duplicate of an accepted request returns the same position. */
  proposeOnce(request: RequestId, payload: Uint8Array): ForwardOutcome {
    const key = requestKey(request);
    const known = this.#acceptedForwards.get(key);
    if (known !== undefined) return { kind: "appended", position: known };
    const result = this.propose([payload]);
    if (!result.isAccepted) return { kind: "refused", reason: result.reason };
    this.#acceptedForwards.set(key, result.first);
    const [oldest] = this.#acceptedForwards.keys();
    const isTooMany = this.#acceptedForwards.size > MAX_REMEMBERED_PROPOSALS;
    if (isTooMany && oldest !== undefined) this.#acceptedForwards.delete(oldest);
    return { kind: "appended", position: result.first };
  }

  proposeMembership(change: MembershipChange): MembershipResult {
    const validated = validateReconfiguration(this.#self, this.#replication, change);
    if (!validated.isAccepted) return validated;
    const payload = encodeMembership(validated.membership);
    const reason = this.#refusalReason([payload]);
    if (reason !== null) return { isAccepted: false, reason };
    const position = this.#append("members", [payload]);
    this.#replication.syncMembership();
    return { isAccepted: true, position, membership: validated.membership };
  }

  read(read: PendingRead): void {
    this.#reads.add(read);
  }

  transferTo(to: string | undefined): TransferResult {
    return this.#transfer.begin(to);
  }

  /** Returns false after an election timeout without a quorum, when another leader may have been elected. */
  tick(): boolean {
    if (!this.#isIdle) {
      this.#replication.tick();
      this.#transfer.tick();
      if (!this.#replication.hasQuorum) return false;
    }
    this.#ticksSinceHeartbeat++;
    if (this.ticksToHeartbeat <= 0) this.#heartbeat();
    return true;
  }

  /** Any message of the current term shows that the peer is alive. */
  recordContact(peer: string): void {
    this.#replication.peers.get(peer)?.recordContact();
  }

  onAppendReply(from: string, reply: AppendReply): void {
    this.#replication.onAppendReply(from, reply);
    this.#advanceCommit();
    this.#transfer.advance();
  }

  onHeartbeatReply(from: string, reply: HeartbeatReply): void {
    this.#replication.onHeartbeatReply(from, reply);
    this.#confirmReads();
  }

  reportUnreachable(peer: string): void {
    this.#replication.peers.get(peer)?.onUnreachable();
  }

  reportSnapshot(peer: string, isInstalled: boolean): void {
    this.#replication.peers.get(peer)?.onSnapshotEnded(isInstalled);
  }

  onPersisted(): void {
    this.#advanceCommit();
  }

  /** Sends pending entries to peers, and starts a heartbeat round if reads are waiting for one. */
  flush(): void {
    // A new leader's commit index may be stale until it commits an entry of its own term.
    if (this.#reads.isRoundDue && this.#self.hasCommittedInTerm) {
      this.#reads.begin(this.#self.log.commit);
      this.#heartbeat();
    }
    this.#replication.flush();
    this.#isIdle =
      this.#self.config.idleHeartbeatTicks !== undefined &&
      this.#transfer.successor === null &&
      this.#replication.isSettled(this.#reads.round);
  }

  /** Call it once the leader's own removal commits. Sends the commit index to the peers and tells one to campaign. */
  handOff(): void {
    this.#replication.flush();
    this.#transfer.handOff();
  }

  /** Fails all pending reads, so that clients retry with the next leader. */
  stepDown(): void {
    for (const read of this.#reads.abandon()) this.#finishRead(read, null);
  }

  #append(kind: EntryKind, payloads: readonly Uint8Array[]): Position {
    return this.#self.log.append(this.#self.term, kind, payloads);
  }

  #refusalReason(payloads: readonly Uint8Array[]): ProposalRefusal | null {
    if (this.#transfer.successor !== null) return "transferring";
    const { log, config } = this.#self;
    const bytes = payloads.reduce((sum, payload) => sum + entryBytes({ payload }), 0);
    // A single batch may exceed the limit, or a large one could never be proposed.
    const isTooBig = log.uncommittedBytes > 0 && log.uncommittedBytes + bytes > config.maxUncommittedBytes;
    return isTooBig ? "tooManyUncommitted" : null;
  }

  /**
   * Commits an entry of the current term once a quorum stores it. An older entry can be on a quorum and still be
   * overwritten, so it commits only indirectly. Source: Raft paper, section 5.4.2 and figure 8.
   */
  #advanceCommit(): void {
    const { log, term } = this.#self;
    const index = this.#replication.quorumIndex;
    if (index > log.commit && log.termAt(index) === term) log.commitTo(index);
  }

  #heartbeat(): void {
    this.#ticksSinceHeartbeat = 0;
    this.#isIdle = false;
    this.#replication.heartbeat(this.#reads.round);
    // The leader may be a quorum by itself, possibly since a membership change.
    this.#confirmReads();
  }

  #confirmReads(): void {
    if (!this.#replication.hasQuorumAckedRound(this.#reads.round)) return;
    for (const { read, index } of this.#reads.confirm()) this.#finishRead(read, index);
  }

  #finishRead({ from, request }: PendingRead, index: number | null): void {
    const { id, outbox } = this.#self;
    if (from !== id) this.#self.send(from, { kind: "readIndexReply", request, index });
    else if (index === null) outbox.reads.push({ request, kind: "failed" });
    else outbox.reads.push({ request, kind: "confirmed", index });
  }
}
