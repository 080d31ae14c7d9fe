import type { RaftConfig, RestoredState } from "./config.js";
import { Durability } from "./durability.js";
import { InMemoryLog } from "./in-memory-log.js";
import type { HardState, Position } from "./entry.js";
import { invariant } from "./invariant.js";
import { voterIds } from "./membership/membership.js";
import type { Membership } from "./membership/membership.js";
import type { RaftMessage, MessageBody } from "./message.js";
import type { ForwardResult, ReadOutcome } from "./ready.js";
import type { VoterState } from "./voter.js";

/** The state that this member has in every role: its term, vote, log and outgoing messages. */
export class LocalMember {
  readonly config: RaftConfig;
  readonly id: string;
  readonly log: InMemoryLog;
  readonly durability: Durability;
  readonly outbox: Outbox = { messages: [], deferred: [], reads: [], forwarded: [] };
  /** Multiplies the timeouts after which this member gives up on the leader, on its quorum or on its disk. */
  patience = 1;
  #term: number;
  #vote: string | null;
  #leaderId: string | null = null;
  /** Like `#leaderId`, but kept when contact with the leader is lost. */
  #leaderOfTerm: string | null = null;

  /** @throws InvariantViolation if the configuration or the restored state is inconsistent. */
  constructor(config: RaftConfig, { hardState, base, entries }: RestoredState) {
    const { heartbeatTicks, electionTicks } = config;
    const isValid = heartbeatTicks >= 1 && electionTicks > heartbeatTicks;
    invariant(
      isValid,
      `electionTicks (${electionTicks}) must be greater than heartbeatTicks (${heartbeatTicks}), which must be at least 1`,
    );
    this.config = config;
    this.id = config.id;
    const last = entries.at(-1) ?? base.last;
    this.durability = new Durability(last.index, hardState);
    // A crash between saving a snapshot and its hard state leaves a stale commit index and term. This member cannot
    // have voted in a term that it never persisted.
    const commit = Math.max(hardState.commit, base.last.index);
    this.log = new InMemoryLog(base, entries, commit, this.durability);
    this.#term = Math.max(hardState.term, last.term);
    this.#vote = this.#term === hardState.term ? hardState.vote : null;
  }

  get term(): number {
    return this.#term;
  }

  get vote(): string | null {
    return this.#vote;
  }

  /** Null if no leader is known for the current term. */
  get leaderId(): string | null {
    return this.#leaderId;
  }

  get hardState(): HardState {
    return { term: this.#term, vote: this.#vote, commit: this.log.commit };
  }

  /** The latest membership in the log, committed or not. */
  get membership(): Membership {
    return this.log.history.current;
  }

  get voters(): readonly string[] {
    return voterIds(this.membership);
  }

  get isVoter(): boolean {
    return this.voters.includes(this.id);
  }

  get isOnlyVoter(): boolean {
    return this.isVoter && this.voters.length === 1;
  }

  /**
   * A member without a membership may have lost its disk, including a vote, so it must not vote. A learner does vote,
   * because it may have been promoted without knowing (dissertation, section 4.1). The candidate's membership
   * determines whether the vote counts.
   */
  get knowsMembers(): boolean {
    return this.membership.length > 0;
  }

  get lastPosition(): Position {
    const { index, term } = this.log.last;
    return { index, term };
  }

  /** Whether an entry of the current term is committed. Until then a leader's commit index may be stale. */
  get hasCommittedInTerm(): boolean {
    return this.log.termAt(this.log.commit) === this.#term;
  }

  /** Whether the in-flight write has taken an election timeout, so votes and acknowledgements are blocked. */
  get isDiskStalled(): boolean {
    return this.durability.writeTicks >= this.config.electionTicks * this.patience;
  }

  /** The state that determines whether to grant a vote. */
  get voter(): VoterState {
    return { term: this.#term, vote: this.#vote, leaderId: this.#leaderId, last: this.log.last };
  }

  enterTerm(term: number): void {
    invariant(term > this.#term, `Term ${term} follows term ${this.#term}`);
    this.#term = term;
    this.#vote = null;
    this.#leaderId = null;
    this.#leaderOfTerm = null;
  }

  voteFor(id: string): void {
    invariant(this.#vote === null || this.#vote === id, `A second vote in term ${this.#term}: "${id}"`);
    this.#vote = id;
  }

  /** Records the leader, or null if contact is lost. Asserts that a term has at most one leader. */
  setLeader(leaderId: string | null): void {
    this.#leaderId = leaderId;
    if (leaderId === null) return;
    this.#leaderOfTerm ??= leaderId;
    const isSame = this.#leaderOfTerm === leaderId;
    invariant(isSame, `Term ${this.#term} has two leaders: "${this.#leaderOfTerm}" and "${leaderId}"`);
  }

  /** Sends with the next `ready()`. */
  send(to: string, body: MessageBody): void {
    this.outbox.messages.push({ from: this.id, to, term: this.#term, ...body });
  }

  /** Sends once all state changes so far are durable. */
  sendWhenDurable(to: string, body: MessageBody): void {
    this.outbox.deferred.push({ from: this.id, to, term: this.#term, ...body });
  }
}

/** Collects outgoing messages and results until the runner takes them. */
type Outbox = {
  readonly messages: RaftMessage[];
  /** Messages that must wait until the state is durable. */
  readonly deferred: RaftMessage[];
  readonly reads: ReadOutcome[];
  readonly forwarded: ForwardResult[];
};
