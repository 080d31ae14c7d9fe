/** Builds the status of the embedded Raft log. Only tests read the fields beyond `LogStatus`. */
import type { Clock } from "../../../common/async/clock.js";
import { coordinatorIdOf } from "../raft-id.js";
import type { Position } from "../raft/entry.js";
import type { ProgressState } from "../raft/replication/progress.js";
import type { RaftRole } from "../raft/ready.js";
import type { PeerStatus as CorePeer, RaftStatus } from "../raft/status.js";
import type { LogStatus, MemberTrouble, MemberProblem, MemberStatus } from "../replicated-log.js";
import type { LogStorage } from "../storage/log-storage.js";
import type { PeerLink } from "../transport/peer-transport.js";

/** Adds the peer's replication progress and connection state. */
type RaftMemberStatus = MemberStatus & {
  /** Set only on the leader, and only for its peers. */
  readonly replication: { readonly state: ProgressState } | null;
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
  readonly members: readonly RaftMemberStatus[];
};

type StatusSource = {
  readonly core: RaftStatus;
  readonly storage: LogStorage;
  readonly activity: PeerActivity;
  readonly trouble: MemberTrouble | null;
  readonly links: readonly PeerLink[];
  readonly deliveredIndex: number;
};

export function raftLogStatus(source: StatusSource): RaftLogStatus {
  const { core, storage, activity, trouble, deliveredIndex, links } = source;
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
    appliedIndex: deliveredIndex,
    snapshot: storage.base,
    ...(trouble === null ? {} : { trouble }),
    members: core.membership.map((member): RaftMemberStatus => {
      const isSelf = member.id === core.id;
      const progress = core.peers.find(({ id }) => id === member.id);
      const link = isSelf ? null : (links.find(({ id }) => id === member.id) ?? null);
      const isUnreachable = link?.isConnected === false && link.problem !== null && link.refusal === null;
      return {
        ...member,
        silentMs: isSelf ? 0 : activity.silentMs(member.id),
        ...(activity.hasHandedOver(member.id) ? { hasHandedOver: true } : {}),
        ...(isUnreachable ? { awayMs: activity.awayMs(member.id) } : {}),
        matchIndex: isSelf ? core.persisted : (progress?.match ?? null),
        replication: progress === undefined ? null : { state: progress.state },
        link,
        ...problemOf(progress, links, member.id),
      };
    }),
    refusedPeers: links.flatMap(({ id, refusal }) =>
      refusal === null || core.membership.some((member) => member.id === id)
        ? []
        : [{ id: coordinatorIdOf(id), problem: refusal }],
    ),
  };
}

function problemOf(
  progress: CorePeer | undefined,
  links: readonly PeerLink[],
  id: string,
): { readonly problem?: MemberProblem } {
  if (progress?.hasLostEntries === true) {
    const name = coordinatorIdOf(id);
    return {
      problem: {
        message: `Coordinator "${name}" has lost log entries that it acknowledged: its data directory was wiped or restored from an older copy. It may also have lost its election votes, so it must not keep running under this ID`,
        hint: `It can only be replaced. Stop ${name}, and remove its ID permanently: duckctl coordinators remove ${name}. Then move its data directory away, give it a new coordinator.id and add it: duckctl coordinators add NEW_ID. With a passphrase and replace_dead_after, starting it after the removal suffices`,
      },
    };
  }
  const problem = links.find((each) => each.id === id)?.refusal ?? null;
  return problem === null ? {} : { problem };
}

/** Tracks when each peer was last in contact, so that operators can see which member or link is down. */
export class PeerActivity {
  readonly #clock: Clock;
  readonly #lastMessageAtMs = new Map<string, number>();
  /** When the connection to each peer was last lost. */
  readonly #disconnectedAtMs = new Map<string, number>();
  readonly #startedAtMs: number;
  #transferredFrom: string | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedAtMs = clock.monotonicMs();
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

  /** Time since the peer's last message, or null if none has arrived since startup. */
  silentMs(peer: string): number | null {
    const lastMessageAtMs = this.#lastMessageAtMs.get(peer);
    return lastMessageAtMs === undefined ? null : this.#clock.monotonicMs() - lastMessageAtMs;
  }

  /** Time since the peer disconnected, or since startup if it never connected. */
  awayMs(peer: string): number {
    return this.#clock.monotonicMs() - (this.#disconnectedAtMs.get(peer) ?? this.#startedAtMs);
  }
}
