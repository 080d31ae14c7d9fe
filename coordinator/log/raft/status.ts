import type { Position } from "./entry.js";
import type { Membership } from "./membership/membership.js";
import type { PeerProgress } from "./replication/progress.js";
import type { LeadershipView } from "./ready.js";

/** The core's internal state, for operators, metrics and tests. */
export type RaftStatus = LeadershipView & {
  readonly id: string;
  readonly vote: string | null;
  readonly commit: number;
  readonly applied: number;
  /** The last index that is durable on this member. */
  readonly persisted: number;
  /** The position before the first entry in memory. */
  readonly base: Position;
  readonly last: Position;
  readonly snapshot: Position;
  readonly membership: Membership;
  /** The log index of the membership, which is final once that index is committed. */
  readonly membershipIndex: number;
  readonly uncommittedBytes: number;
  /** Age of the in-flight write, or 0 if there is none. */
  readonly writeTicks: number;
  /** Null unless this member is the leader and is transferring leadership. */
  readonly transferringTo: string | null;
  /** The replies in this member's election. Empty unless it is campaigning. */
  readonly votes: readonly { readonly voter: string; readonly isGranted: boolean }[];
  /** Sorted by id. Empty unless this member is the leader. */
  readonly peers: readonly PeerStatus[];
};

export type PeerStatus = { readonly id: string } & Pick<
  PeerProgress,
  "state" | "match" | "next" | "inflightMessages" | "silentTicks" | "hasLostEntries"
>;

export function peerStatus(id: string, progress: PeerProgress): PeerStatus {
  const { state, match, next, inflightMessages, silentTicks, hasLostEntries } = progress;
  return { id, state, match, next, inflightMessages, silentTicks, hasLostEntries };
}
