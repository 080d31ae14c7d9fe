import type { Clock } from "../../../common/async/clock.js";
import type { RaftCore } from "../raft/core.js";
import type { Position } from "../raft/entry.js";
import type { ProgressState } from "../raft/progress.js";
import type { RaftRole } from "../raft/ready.js";
import type { PeerStatus as CorePeer, RaftStatus } from "../raft/status.js";
import type { LogStatus, MemberTrouble, MemberProblem, MemberStatus } from "../replicated-log.js";
import type { LogStorage } from "../storage/log-storage.js";
import type { PeerLink } from "../transport/peer-transport.js";

/** How the leader replicates to a peer, and how this member reaches it. */
type RaftMemberStatus = MemberStatus & {
  /** Null unless this member leads; for itself too. */
  readonly replication: {
    readonly state: ProgressState;
    readonly nextIndex: number;
    readonly inflightMessages: number;
    /** It denies what it has acknowledged: its disk was wiped. Remove it, and add it under another id. */
    readonly hasForgotten: boolean;
  } | null;
  /** Null for this member itself. */
  readonly link: Omit<PeerLink, "id"> | null;
};

/** Everything an operator may want to know of one member's log. */
export type RaftLogStatus = Omit<LogStatus, "members"> & {
  readonly role: RaftRole;
  readonly term: number;
  readonly leaderId: string | null;
  readonly votedFor: string | null;
  readonly lastIndex: number;
  /** Entries up to here are on this member's disk. */
  readonly persistedIndex: number;
  /** Entries up to here are committed, on this disk, and handed to the state machine. */
  readonly appliedIndex: number;
  readonly snapshot: Position;
  /** Bytes of entries that wait for a quorum. */
  readonly uncommittedBytes: number;
  /** Bytes of proposals made on this member that have no answer yet. */
  readonly pendingBytes: number;
  /** Milliseconds since a leader, and with it a quorum, was known; 0 while one is. */
  readonly leaderlessMs: number;
  /** Null unless this member leads and hands over. */
  readonly transferringTo: string | null;
  /** Whether the members in `peers` are committed. */
  readonly isMembershipSettled: boolean;
  readonly members: readonly RaftMemberStatus[];
};

type StatusSource = {
  readonly core: RaftStatus;
  readonly storage: LogStorage;
  readonly contact: Contact;
  readonly trouble: MemberTrouble | null;
  readonly links: readonly PeerLink[];
  readonly delivered: number;
  readonly pendingBytes: number;
};

const LOOK = "duckctl coordinators list -o wide";

export function raftLogStatus(source: StatusSource): RaftLogStatus {
  const { core, storage, contact, trouble, delivered, links } = source;
  return {
    commitIndex: core.commit,
    firstIndex: storage.base.index + 1,
    bytes: storage.bytes,
    role: core.role,
    term: core.term,
    leaderId: core.leaderId,
    votedFor: core.vote,
    lastIndex: core.last.index,
    persistedIndex: core.persisted,
    appliedIndex: delivered,
    snapshot: storage.base,
    uncommittedBytes: core.uncommittedBytes,
    pendingBytes: source.pendingBytes,
    leaderlessMs: contact.leaderlessMs,
    transferringTo: core.transferringTo,
    isMembershipSettled: core.membershipIndex <= core.commit,
    ...(trouble === null ? {} : { trouble }),
    members: core.membership.map((member): RaftMemberStatus => {
      const isSelf = member.id === core.id;
      const progress = core.peers.find(({ id }) => id === member.id);
      const link = isSelf ? null : linkOf(links, member.id);
      const isAway = link?.isConnected === false && link.problem !== null && !link.isRefused;
      return {
        ...member,
        silentMs: isSelf ? 0 : contact.silentMs(member.id),
        ...(contact.hasHandedOver(member.id) ? { hasHandedOver: true } : {}),
        ...(isAway ? { awayMs: contact.awayMs(member.id) } : {}),
        matchIndex: isSelf ? core.persisted : (progress?.match ?? null),
        replication: replicationOf(progress),
        link,
        ...problemOf(progress, links, member.id),
      };
    }),
    strangers: links
      .filter(({ id, isRefused }) => isRefused && !core.membership.some((member) => member.id === id))
      .map(({ id, problem }) => ({ id, problem: { message: problem ?? "", hint: LOOK } })),
  };
}

function problemOf(
  progress: CorePeer | undefined,
  links: readonly PeerLink[],
  id: string,
): { readonly problem?: MemberProblem } {
  if (progress?.hasForgotten === true) {
    return {
      problem: {
        message: `Coordinator "${id}" has lost log entries that it acknowledged: its data directory was wiped or restored from an older copy. It may also have lost its election votes, so it must not keep running under this ID`,
        hint: `Stop ${id} and run duckctl coordinators remove ${id}. Then move its data directory away, give it a new coordinator.id and add it: duckctl coordinators add NEW_ID`,
      },
    };
  }
  const link = links.find((each) => each.id === id);
  if (link?.isRefused !== true) return {};
  return { problem: { message: link.problem ?? "", hint: LOOK } };
}

function replicationOf(progress: CorePeer | undefined): RaftMemberStatus["replication"] {
  if (progress === undefined) return null;
  const { state, next, inflightMessages, hasForgotten } = progress;
  return { state, nextIndex: next, inflightMessages, hasForgotten };
}

function linkOf(links: readonly PeerLink[], id: string): RaftMemberStatus["link"] {
  const link = links.find((each) => each.id === id);
  return link === undefined ? null : { ...link };
}

/** When this member last heard of whom: for people, who see by it which member or which link is gone. */
export class Contact {
  readonly #core: RaftCore;
  readonly #clock: Clock;
  /** Key: id of the peer. */
  readonly #heardAtMs = new Map<string, number>();
  /** When the connection to a peer last ended; the start of this member where there has been none. */
  readonly #lostAtMs = new Map<string, number>();
  readonly #startedAtMs: number;
  #handedOver: string | null = null;
  #leaderSeenAtMs: number;

  constructor(core: RaftCore, clock: Clock) {
    this.#core = core;
    this.#clock = clock;
    this.#startedAtMs = clock.monotonicMs();
    this.#leaderSeenAtMs = this.#startedAtMs;
  }

  onHeard(peer: string): void {
    this.#heardAtMs.set(peer, this.#clock.monotonicMs());
  }

  onDisconnected(peer: string): void {
    this.#lostAtMs.set(peer, this.#clock.monotonicMs());
  }

  /** The leader has asked this member to lead in its place. */
  onHandedOver(peer: string): void {
    this.#handedOver = peer;
  }

  /** Whether this peer was the last one to do so. */
  hasHandedOver(peer: string): boolean {
    return this.#handedOver === peer;
  }

  /** A leader is known. */
  onLeaderSeen(): void {
    this.#leaderSeenAtMs = this.#clock.monotonicMs();
  }

  /** Milliseconds since a peer was heard; null: never since the start. */
  silentMs(peer: string): number | null {
    const heardAtMs = this.#heardAtMs.get(peer);
    return heardAtMs === undefined ? null : this.#clock.monotonicMs() - heardAtMs;
  }

  /** Of a peer without a connection: milliseconds since there was one, or since the start. */
  awayMs(peer: string): number {
    return this.#clock.monotonicMs() - (this.#lostAtMs.get(peer) ?? this.#startedAtMs);
  }

  /** Milliseconds since a leader was known; 0 while one is. */
  get leaderlessMs(): number {
    return this.#core.leaderId === null ? this.#clock.monotonicMs() - this.#leaderSeenAtMs : 0;
  }
}
