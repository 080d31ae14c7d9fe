import { entryBytes } from "../entry.js";
import { invariant } from "../invariant.js";
import type { Append, AppendReply, HeartbeatReply } from "../message.js";
import { PeerProgress } from "./progress.js";
import { hasQuorum, quorumIndex } from "../quorum.js";
import type { LocalMember } from "../local-member.js";

/**
 * The leader's side of log replication. Reply handlers only update each peer's progress. `flush` then sends whatever a
 * peer needs and flow control allows, so no handler can forget to send.
 */
export class Replication {
  readonly #self: LocalMember;
  /** Sorted by id. Includes removed peers until they have been notified of their removal. */
  #peers = new Map<string, PeerProgress>();
  /** Maps each removed peer to the index of the entry that removed it. */
  readonly #departing = new Map<string, number>();

  constructor(self: LocalMember) {
    this.#self = self;
    this.syncMembership();
  }

  get peers(): ReadonlyMap<string, PeerProgress> {
    return this.#peers;
  }

  /** Starts tracking new members, and marks removed ones as departing. */
  syncMembership(): void {
    const { membership, id, log } = this.#self;
    const ids = new Set(membership.map((member) => member.id));
    for (const peer of this.#peers.keys()) {
      if (!ids.has(peer)) this.#departing.set(peer, log.history.currentIndex);
    }
    for (const peer of ids) {
      // A peer that is added again may have lost its log, so its progress is reset.
      if (this.#departing.delete(peer)) this.#peers.delete(peer);
    }
    const sorted = [...ids, ...this.#departing.keys()].filter((peer) => peer !== id).sort();
    this.#peers = new Map(sorted.map((peer) => [peer, this.#peers.get(peer) ?? this.#newProgress()]));
  }

  tick(): void {
    for (const progress of this.#peers.values()) progress.tick();
  }

  /** Whether the peer sent a message within the election timeout. A new leader starts that timer afresh. */
  isInContact(peer: string): boolean {
    const progress = this.#peers.get(peer);
    return (
      progress !== undefined && progress.silentTicks < this.#self.config.electionTicks * this.#self.patience
    );
  }

  /** Whether enough voters are in contact to commit anything. */
  get hasQuorum(): boolean {
    const { voters, id } = this.#self;
    return hasQuorum(voters, (voter) => voter === id || this.isInContact(voter));
  }

  hasQuorumAckedRound(round: number): boolean {
    const { voters, id } = this.#self;
    return hasQuorum(voters, (voter) => voter === id || (this.#peers.get(voter)?.ackedRound ?? 0) >= round);
  }

  /** The highest index that is durable on a quorum. The leader counts only its own durable entries. */
  get quorumIndex(): number {
    const { voters, id, durability } = this.#self;
    return quorumIndex(
      voters.map((voter) => (voter === id ? durability.persisted : (this.#peers.get(voter)?.match ?? 0))),
    );
  }

  onAppendReply(from: string, reply: AppendReply): void {
    const progress = this.#peers.get(from);
    if (progress === undefined) return;
    const { log } = this.#self;
    if (reply.isAccepted) {
      invariant(
        reply.match <= log.last.index,
        `"${from}" acknowledged entry ${reply.match}, but the leader's log ends at ${log.last.index}`,
      );
      progress.onAccepted(reply.match, log.base.index);
    } else {
      progress.onRejected(reply.rejected, log.lastPossibleMatch(reply.hint) + 1);
    }
  }

  onHeartbeatReply(from: string, reply: HeartbeatReply): void {
    const { log } = this.#self;
    this.#peers.get(from)?.onHeartbeatReply(reply.round, reply.commit, log.last.index, log.commit);
  }

  heartbeat(round: number): void {
    for (const [peer, progress] of this.#peers) {
      this.#self.send(peer, { kind: "heartbeat", round });
      progress.onHeartbeatSent();
    }
  }

  isSettled(round: number): boolean {
    const { index } = this.#self.log.last;
    for (const progress of this.#peers.values()) if (!progress.isSettled(index, round)) return false;
    return true;
  }

  flush(): void {
    for (const [peer, progress] of this.#peers) this.#flushPeer(peer, progress);
    for (const [peer, removedAt] of this.#departing) this.#dropDeparted(peer, removedAt);
  }

  #flushPeer(peer: string, progress: PeerProgress): void {
    const { log } = this.#self;
    while (progress.shouldSendAppend(log.last.index, log.commit)) {
      const append = this.#nextAppend(progress);
      if (append === null) {
        this.#sendSnapshot(peer, progress);
        return;
      }
      this.#self.send(peer, append);
      const { previous, entries, commit } = append;
      const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0);
      progress.onAppendSent(previous.index + entries.length, bytes, commit);
    }
  }

  /** The next append for a peer, or null if the peer needs entries that are compacted. */
  #nextAppend(progress: PeerProgress): Append | null {
    const { log, config } = this.#self;
    const index = progress.next - 1;
    const term = log.termAt(index);
    if (term === null) return null;
    const entries = progress.canSendEntries ? log.entriesAfter(index, config.maxAppendBytes) : [];
    const append = { kind: "append", previous: { index, term }, entries, commit: log.commit } as const;
    const isQuiet = entries.length === 0 && progress.match >= index && !progress.needsReply;
    return isQuiet ? { ...append, isQuiet } : append;
  }

  #sendSnapshot(peer: string, progress: PeerProgress): void {
    const { snapshot } = this.#self.log;
    this.#self.send(peer, { kind: "installSnapshot", ...snapshot });
    progress.onSnapshotSent(snapshot.last.index);
  }

  /** Stops tracking a removed peer once it was sent the commit of its removal, or is out of contact. */
  #dropDeparted(peer: string, removedAt: number): void {
    const isNotified = (this.#peers.get(peer)?.sentCommit ?? removedAt) >= removedAt;
    if (!isNotified && this.isInContact(peer)) return;
    this.#departing.delete(peer);
    this.#peers.delete(peer);
  }

  #newProgress(): PeerProgress {
    const { config, log } = this.#self;
    return new PeerProgress(log.last.index + 1, {
      maxMessages: config.maxInflightMessages,
      maxBytes: config.maxInflightBytes,
    });
  }
}
