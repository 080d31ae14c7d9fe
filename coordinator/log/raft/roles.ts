import { Election } from "./election.js";
import { RaftLeader } from "./leader.js";
import { voterIds } from "./membership/membership.js";
import type { ElectionResult } from "./quorum.js";
import type { LeadershipView } from "./ready.js";
import type { ForwardedRequests } from "./forwarded-requests.js";
import type { LocalMember } from "./local-member.js";

export type RoleState =
  | { readonly name: "follower" }
  | { readonly name: "preCandidate" | "candidate"; readonly election: Election }
  | { readonly name: "leader"; readonly leader: RaftLeader };

/**
 * Delay between the campaigns of successive voters after the leader is lost, as a fraction of the election timeout.
 * It must cover the previous voter's pre-vote, the fsync of its vote, and its vote request.
 */
const CAMPAIGN_STAGGER = 1 / 5;

const FOLLOWER: RoleState = { name: "follower" };

/**
 * The transitions between follower, candidate and leader (Raft paper, figure 4). Role-specific data lives in
 * `RoleState` and is discarded with the role.
 */
export class RoleMachine {
  readonly #self: LocalMember;
  readonly #forwarded: ForwardedRequests;
  #state: RoleState = FOLLOWER;
  /** Ticks since the last message from the leader, granted vote or start of a campaign. */
  #silentTicks = 0;
  #campaignAfterTicks = 0;
  #ticksToResend = 0;
  /** True if the connection to the leader closed, and no message from it has arrived since. */
  #isLeaderDisconnected = false;

  constructor(self: LocalMember, forwarded: ForwardedRequests) {
    this.#self = self;
    this.#forwarded = forwarded;
    this.#restartTimer();
    // The only voter needs no other votes, so it does not wait for the election timeout.
    if (self.isOnlyVoter) this.campaign();
  }

  get state(): RoleState {
    return this.#state;
  }

  /** Null unless this member is the leader. */
  get leader(): RaftLeader | null {
    return this.#state.name === "leader" ? this.#state.leader : null;
  }

  get leadership(): LeadershipView {
    const { term, leaderId } = this.#self;
    return { role: this.#state.name, term, leaderId };
  }

  /** Whether this member is the leader or in contact with it. A leader without a quorum steps down by itself. */
  get hasLeaderContact(): boolean {
    if (this.#state.name === "leader") return true;
    const isSilent = this.#silentTicks >= this.#self.config.electionTicks;
    return this.#self.leaderId !== null && !isSilent && !this.#isLeaderDisconnected;
  }

  /** How many ticks may be delivered together. A follower counts single ticks once a heartbeat is overdue. */
  get ticksToWake(): number {
    const { heartbeatTicks, idleHeartbeatTicks = heartbeatTicks } = this.#self.config;
    if (this.#state.name === "leader") return Math.max(1, this.#state.leader.ticksToHeartbeat);
    return this.hasLeaderContact ? Math.max(1, idleHeartbeatTicks + heartbeatTicks - this.#silentTicks) : 1;
  }

  tick(): void {
    if (this.#state.name === "leader") {
      // A leader with a stalled disk blocks progress, while its heartbeats prevent a new election.
      if (this.#self.isDiskStalled || !this.#state.leader.tick()) this.becomeFollower(this.#self.term, null);
      return;
    }
    this.#silentTicks++;
    const isLeaderSilent = this.#self.leaderId !== null && !this.#isLeaderDisconnected;
    const isTimedOut =
      this.#silentTicks >= this.#campaignAfterTicks * (isLeaderSilent ? this.#self.patience : 1);
    const isSoleVoterFollower = this.#state.name === "follower" && this.#self.isOnlyVoter;
    if (this.#mayCampaign && (isTimedOut || isSoleVoterFollower)) this.campaign();
    else if (isTimedOut) this.becomeFollower(this.#self.term, null);
    else if (this.#state.name !== "follower") this.#tickElection(this.#state.election);
  }

  /** Starts a pre-vote. Does nothing if this member is the leader or is not eligible. */
  campaign(): void {
    if (this.#state.name === "leader" || !this.#mayCampaign) return;
    const { id, voters } = this.#self;
    const election = new Election("preVote", voters);
    this.#forgetLeader();
    this.#state = { name: "preCandidate", election };
    this.#restartTimer();
    this.#requestVotes(election);
    this.#onTally(election.record(id, true));
  }

  /** Handles `timeoutNow`: starts an election immediately, without a pre-vote. */
  takeOver(): void {
    if (this.#mayCampaign) this.#becomeCandidate(true);
  }

  /**
   * A closed connection to the leader suggests that it has failed, so followers campaign early. The pre-vote fails if a
   * quorum is still in contact with the leader.
   */
  onDisconnected(peer: string): void {
    if (this.#state.name !== "follower" || peer !== this.#self.leaderId) return;
    this.#isLeaderDisconnected = true;
    const afterTicks = this.#silentTicks + 1 + this.#staggerTicks(peer);
    this.#campaignAfterTicks = Math.min(this.#campaignAfterTicks, afterTicks);
  }

  onPreVoteReply(voter: string, isGranted: boolean): void {
    if (this.#state.name === "preCandidate") this.#onTally(this.#state.election.record(voter, isGranted));
  }

  onVoteReply(voter: string, isGranted: boolean): void {
    if (this.#state.name === "candidate") this.#onTally(this.#state.election.record(voter, isGranted));
  }

  onPersisted(): void {
    const { id, term, durability } = this.#self;
    if (durability.hardState.term === term && durability.hardState.vote === id) this.onVoteReply(id, true);
    this.leader?.onPersisted();
    this.stepDownIfRemoved();
  }

  /** `term` may be the current term. `leaderId` is null if its leader is unknown. */
  becomeFollower(term: number, leaderId: string | null): void {
    this.leader?.stepDown();
    if (term > this.#self.term || leaderId !== this.#self.leaderId) this.#forgetLeader();
    if (term > this.#self.term) this.#self.enterTerm(term);
    this.#self.setLeader(leaderId);
    this.#state = FOLLOWER;
    this.#restartTimer();
  }

  /** Any append, heartbeat or snapshot shows that the leader is alive, even if it is then rejected. */
  onLeaderContact(leaderId: string): void {
    this.#self.setLeader(leaderId);
    if (this.#state.name !== "follower") this.becomeFollower(this.#self.term, leaderId);
    this.#restartTimer();
    // The first voter waits a little longer than the election timeout, so that the others have lost contact too.
    const { electionTicks, heartbeatTicks } = this.#self.config;
    const firstTicks = electionTicks + heartbeatTicks;
    this.#campaignAfterTicks = Math.min(firstTicks + this.#staggerTicks(leaderId), 2 * electionTicks - 1);
  }

  /** Steps down once this leader's own removal or demotion is committed. Source: dissertation, section 4.2.2. */
  stepDownIfRemoved(): void {
    if (this.leader?.isRemoved !== true) return;
    this.leader.handOff();
    this.becomeFollower(this.#self.term, null);
  }

  /**
   * Only a voter that can persist its vote may campaign. Its removal counts only once committed: the entry may be in no
   * other log, and then no other member could win (dissertation, section 4.2.2).
   */
  get #mayCampaign(): boolean {
    const { isVoter, log, id, isDiskStalled } = this.#self;
    const isEligible = isVoter || voterIds(log.snapshotMetaAt(log.commit).membership).includes(id);
    return isEligible && !isDiskStalled;
  }

  /** Followers that lose the same leader campaign in the order of their IDs, which avoids a split vote. */
  #staggerTicks(leaderId: string): number {
    const { id, voters, config } = this.#self;
    const rank = voters.filter((voter) => voter !== leaderId && voter < id).length;
    return rank * Math.ceil(config.electionTicks * CAMPAIGN_STAGGER);
  }

  /** Vote requests are sent, and the member's own vote counts, only after that vote is durable. */
  #becomeCandidate(isTransfer: boolean): void {
    const { id, voters } = this.#self;
    const election = new Election("vote", voters, isTransfer);
    this.#forgetLeader();
    this.#self.enterTerm(this.#self.term + 1);
    this.#self.voteFor(id);
    this.#state = { name: "candidate", election };
    this.#restartTimer();
    this.#requestVotes(election);
  }

  /** Sends requests to voters that have not replied. Repeated, as messages get lost (Raft paper, section 5.1). */
  #requestVotes({ phase, pendingVoters, isTransfer }: Election): void {
    const { id, lastPosition, config } = this.#self;
    this.#ticksToResend = config.heartbeatTicks;
    for (const voter of pendingVoters) {
      if (voter === id) continue;
      if (phase === "preVote") this.#self.send(voter, { kind: "preVote", last: lastPosition });
      else this.#self.sendWhenDurable(voter, { kind: "vote", last: lastPosition, isTransfer });
    }
  }

  #tickElection(election: Election): void {
    // Requests that wait for the disk write have not been sent yet, so do not repeat them.
    if (this.#self.durability.isWriting) return;
    this.#ticksToResend--;
    if (this.#ticksToResend <= 0) this.#requestVotes(election);
  }

  #onTally(tally: ElectionResult): void {
    if (tally === "lost") this.becomeFollower(this.#self.term, null);
    if (tally !== "won") return;
    if (this.#state.name === "preCandidate") this.#becomeCandidate(false);
    else this.#becomeLeader();
  }

  #becomeLeader(): void {
    this.#self.setLeader(this.#self.id);
    this.#state = { name: "leader", leader: new RaftLeader(this.#self) };
  }

  #forgetLeader(): void {
    this.#self.setLeader(null);
    this.#forwarded.abandon();
  }

  #restartTimer(): void {
    const { electionTicks, random } = this.#self.config;
    this.#silentTicks = 0;
    this.#isLeaderDisconnected = false;
    this.#campaignAfterTicks = electionTicks + Math.floor(random() * electionTicks);
  }
}
