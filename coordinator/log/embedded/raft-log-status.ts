/** Builds the status of the embedded Raft log, for operators and metrics. */
import type { Clock } from "../../../common/async/clock.js";
import type { RaftCore } from "../raft/core.js";
import type { Position } from "../raft/entry.js";
import type { ProgressState } from "../raft/progress.js";
import type { RaftRole } from "../raft/ready.js";
import type { PeerStatus as CorePeer, RaftStatus } from "../raft/status.js";
import type { LogStatus, MemberTrouble, MemberProblem, MemberStatus } from "../replicated-log.js";
import type { LogStorage } from "../storage/log-storage.js";
import type { PeerLink } from "../transport/peer-transport.js";

/** Adds the peer's replication progress and connection state. */
type RaftMemberStatus = MemberStatus & {
  /** Set only on the leader, and only for its peers. */
  readonly replication: {
    readonly state: ProgressState;
    readonly nextIndex: number;
    readonly inflightMessages: number;
    /** The peer lost entries that it had acknowledged. It must be removed, and added under a new ID. */
    readonly hasForgotten: boolean;
  } | null;
  /** Null for the local member. */
  readonly link: Omit<PeerLink, "id"> | null;
};

export type RaftLogStatus = Omit<LogStatus, "members"> & {
  readonly role: RaftRole;
  readonly term: number;
  readonly leaderId: string | null;
  readonly votedFor: string | null;
  readonly lastIndex: number;
  /** The last index on the local disk. */
  readonly persistedIndex: number;
  /** The last index that is committed, on the local disk, and available to the state machine. */
  readonly appliedIndex: number;
  readonly snapshot: Position;
  readonly uncommittedBytes: number;
  /** Size of the local member's unsettled proposals. */
  readonly pendingBytes: number;
  /** Time since a leader, and therefore a quorum, was last known. 0 while there is one. */
  readonly leaderlessMs: number;
  /** The target of a leadership transfer that this member has in progress, or null. */
  readonly transferringTo: string | null;
  /** Whether the current membership is committed. */
  readonly isMembershipSettled: boolean;
  readonly members: readonly RaftMemberStatus[];
};

type StatusSource = {
  readonly core: RaftStatus;
  readonly storage: LogStorage;
  readonly activity: PeerActivity;
  readonly trouble: MemberTrouble | null;
  readonly links: readonly PeerLink[];
  readonly delivered: number;
  readonly pendingBytes: number;
};

const LIST_MEMBERS_HINT = "duckctl coordinators list -o wide";

export function raftLogStatus(source: StatusSource): RaftLogStatus {
  const { core, storage, activity, trouble, delivered, links } = source;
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
    leaderlessMs: activity.leaderlessMs,
    transferringTo: core.transferringTo,
    isMembershipSettled: core.membershipIndex <= core.commit,
    ...(trouble === null ? {} : { trouble }),
    members: core.membership.map((member): RaftMemberStatus => {
      const isSelf = member.id === core.id;
      const progress = core.peers.find(({ id }) => id === member.id);
      const link = isSelf ? null : linkOf(links, member.id);
      const isUnreachable = link?.isConnected === false && link.problem !== null && !link.isRefused;
      return {
        ...member,
        silentMs: isSelf ? 0 : activity.silentMs(member.id),
        ...(activity.hasHandedOver(member.id) ? { hasHandedOver: true } : {}),
        ...(isUnreachable ? { awayMs: activity.awayMs(member.id) } : {}),
        matchIndex: isSelf ? core.persisted : (progress?.match ?? null),
        replication: replicationOf(progress),
        link,
        ...problemOf(progress, links, member.id),
      };
    }),
    strangers: links
      .filter(({ id, isRefused }) => isRefused && !core.membership.some((member) => member.id === id))
      .map(({ id, problem }) => ({ id, problem: { message: problem ?? "", hint: LIST_MEMBERS_HINT } })),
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
  return { problem: { message: link.problem ?? "", hint: LIST_MEMBERS_HINT } };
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

/** Tracks when each peer was last in contact, so that operators can see which member or link is down. */
export class PeerActivity {
  readonly #core: RaftCore;
  readonly #clock: Clock;
  readonly #lastMessageAtMs = new Map<string, number>();
  /** When the connection to each peer was last lost. */
  readonly #disconnectedAtMs = new Map<string, number>();
  readonly #startedAtMs: number;
  #transferredFrom: string | null = null;
  #leaderSeenAtMs: number;

  constructor(core: RaftCore, clock: Clock) {
    this.#core = core;
    this.#clock = clock;
    this.#startedAtMs = clock.monotonicMs();
    this.#leaderSeenAtMs = this.#startedAtMs;
  }

  onMessage(peer: string): void {
    this.#lastMessageAtMs.set(peer, this.#clock.monotonicMs());
  }

  onDisconnected(peer: string): void {
    this.#disconnectedAtMs.set(peer, this.#clock.monotonicMs());
  }

  /** Called when the leader transfers leadership to this member. */
  onLeadershipTransfer(peer: string): void {
    this.#transferredFrom = peer;
  }

  /** Whether the most recent transfer to this member came from `peer`. */
  hasHandedOver(peer: string): boolean {
    return this.#transferredFrom === peer;
  }

  onLeaderSeen(): void {
    this.#leaderSeenAtMs = this.#clock.monotonicMs();
  }

  /** Time since the peer's last message, or null if none has arrived since startup. */
  silentMs(peer: string): number | null {
    const lastMessageAtMs = this.#lastMessageAtMs.get(peer);
    return lastMessageAtMs === undefined ? null : this.#clock.monotonicMs() - lastMessageAtMs;
  }

  /** Time since the peer disconnected, or since startup if it never connected. */
  awayMs(peer: string): number {
    return this.#clock.monotonicMs() - (this.#disconnectedAtMs.get(peer) ?? this.#startedAtMs);
  }

  get leaderlessMs(): number {
    return this.#core.leaderId === null ? this.#clock.monotonicMs() - this.#leaderSeenAtMs : 0;
  }
}
