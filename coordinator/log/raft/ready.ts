import type { RaftEntry, HardState, Position } from "./entry.js";
import type { Membership, MembershipRefusal } from "./membership/membership.js";
import type { ForwardOutcome, RaftMessage, ProposalRefusal, RequestId, SnapshotMeta } from "./message.js";

/**
 * The work that has accumulated since the last `ready()`. The runner must:
 * 1. send `messages` immediately (a leader replicates in parallel with its own disk write);
 * 2. start `write`, if any, and once it is durable send `write.messages` and call `core.persisted(write.id)`;
 * 3. apply `committed` in order, calling `core.applied(index)` as it goes;
 * 4. resolve `reads` and `forwarded`, and notify listeners of `leadership`.
 * It calls `ready()` again after every call into the core.
 */
export type Ready = {
  readonly messages: readonly RaftMessage[];
  /** Null if there is nothing to write, or the previous write has not been reported as `persisted`. */
  readonly write: RaftWrite | null;
  /** Entries that are committed and locally durable. They directly follow the previous batch or a snapshot. */
  readonly committed: readonly RaftEntry[];
  readonly reads: readonly ReadOutcome[];
  readonly forwarded: readonly ForwardResult[];
  /** The new role, term and leader, or null if none of them changed. */
  readonly leadership: LeadershipView | null;
};

/**
 * One disk write with one fsync. Changes made meanwhile go into the next write (group commit), so a completion always
 * refers to known entries. After DISK_FULL the runner retries the write. After any other failure the process exits.
 */
export type RaftWrite = {
  readonly id: number;
  /**
   * Persist this snapshot first. It replaces the whole log, and its data arrived with the matching `installSnapshot`
   * message. Restore the state machine from it before applying any later entry.
   */
  readonly snapshot?: SnapshotMeta;
  /** Then, atomically: discard the entries after this index, … */
  readonly truncateAfter?: number;
  /** … append these, … */
  readonly entries: readonly RaftEntry[];
  /** … and replace the hard state. */
  readonly hardState?: HardState;
  /** Votes and acknowledgements. Send them only once the write is durable, or a crash could revoke them. */
  readonly messages: readonly RaftMessage[];
};

/** Once `index` is applied, a read sees every change that was acknowledged before the read was requested. */
export type ReadOutcome =
  | { readonly request: RequestId; readonly kind: "confirmed"; readonly index: number }
  /** Leadership changed or the request timed out. The caller may retry. */
  | { readonly request: RequestId; readonly kind: "failed" };

/** The outcome of a forwarded proposal. With `unknown` it may or may not be in the log. */
export type ForwardResult = {
  readonly request: RequestId;
  readonly outcome: ForwardOutcome | { readonly kind: "unknown" };
};

/** A `preCandidate` is in the pre-vote phase of an election. */
export type RaftRole = "follower" | "preCandidate" | "candidate" | "leader";

export type LeadershipView = {
  readonly role: RaftRole;
  readonly term: number;
  /** Null if no leader is known. */
  readonly leaderId: string | null;
};

export function isIdle(ready: Ready): boolean {
  return (
    ready.messages.length === 0 &&
    ready.write === null &&
    ready.committed.length === 0 &&
    ready.reads.length === 0 &&
    ready.forwarded.length === 0 &&
    ready.leadership === null
  );
}

/** If accepted, the payloads are consecutive entries from `first` on. A later leader may still overwrite them. */
export type ProposeResult =
  | { readonly isAccepted: true; readonly first: Position }
  | { readonly isAccepted: false; readonly reason: ProposalRefusal };

/** If accepted, `membership` is in effect immediately, and is final once the entry at `position` commits. */
export type MembershipResult =
  | { readonly isAccepted: true; readonly position: Position; readonly membership: Membership }
  | { readonly isAccepted: false; readonly reason: MembershipRefusal };

export type TransferRefusal =
  | "notLeader"
  | "alreadyLeader"
  | "notVoter"
  /** The requested voter (or, if none was named, every other voter) has been silent for an election timeout. */
  | "notInContact";

/** If accepted, `to` campaigns once it has caught up. The transfer is aborted after one election timeout. */
export type TransferResult =
  | { readonly isAccepted: true; readonly to: string }
  | { readonly isAccepted: false; readonly reason: TransferRefusal };
