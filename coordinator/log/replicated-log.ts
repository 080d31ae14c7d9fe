/** The interface between a coordinator and its replicated log, which is embedded Raft or etcd. */
import type { Member, MembershipChange } from "./raft/membership/membership.js";

/** One committed entry. Indexes start at 1; 0 is "before all entries". */
export type LogEntry = {
  readonly index: number;
  readonly term: number;
  /** A state machine command. Empty for the log's internal entries, such as a new leader's no-op. */
  readonly payload: Uint8Array;
};

/** An entry is held in memory, sent and written as a whole, so its size is limited. */
export const MAX_ENTRY_BYTES = 16 * 1024 * 1024;

export type LogPosition = { readonly index: number; readonly term: number };

/** A byte stream that is produced on demand and never held in full. Chunk boundaries have no meaning. */
export type ByteChunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export type LogSnapshot = { readonly last: LogPosition; readonly data: ByteChunks };

export type Leadership = {
  /** Null if no leader is known. */
  readonly leaderId: string | null;
  readonly term: number;
  readonly isLeader: boolean;
};

/** A problem that an operator must fix, with a hint on how. */
export type MemberProblem = { readonly message: string; readonly hint: string };

/** A fault that a running member reports about itself, such as a full disk. Heartbeats call it `trouble`. */
export type MemberTrouble = MemberProblem & {
  /** `disk-full`, `disk-slow`, `disk-low`, `etcd-away` (etcd is unavailable), `cannot-commit`, or a newer kind. */
  readonly kind: string;
  /** When the fault began, in Unix milliseconds by that member's clock. */
  readonly sinceMs: number;
};

/** What this coordinator knows about one member (a coordinator that shares the log), which may be itself. */
export type MemberStatus = Member & {
  /** Its ID within Raft, which differs from `id` after it has rejoined. Absent with etcd. */
  readonly raftId?: string;
  /**
   * Time since its last message: 0 for the local member, null if none has arrived since startup. While there is a
   * leader, only the leader receives messages from all members. During an election, every member does.
   */
  readonly silentMs: number | null;
  /** How long connections to it have been failing. Absent if it is connected, or if that is unknown. */
  readonly awayMs?: number;
  /** Set on the member that most recently transferred leadership to the local member. */
  readonly hasHandedOver?: true;
  /** The last index known to be on its disk. Null if unknown: only the leader tracks other members. */
  readonly matchIndex: number | null;
  /** What prevents it from participating until an operator acts, if known. */
  readonly problem?: MemberProblem;
};

export type LogStatus = {
  readonly commitIndex: number;
  readonly firstIndex: number;
  readonly bytes: number;
  /** All members, including learners and the local member, sorted by ID. */
  readonly members: readonly MemberStatus[];
  /** Peers that are not members of this tier, and whose connections were refused. */
  readonly refusedPeers?: readonly { readonly id: string; readonly problem: MemberProblem }[];
  /** The local member's current fault, if any. */
  readonly trouble?: MemberTrouble;
  /**
   * Time since the shared store (etcd) last responded. Absent with embedded Raft. Any member that reaches the store can
   * become the leader, without a quorum of coordinators.
   */
  readonly storeSilentMs?: number;
  /** Conditions of a shared store that will stop commits unless an operator acts. */
  readonly storeWarnings?: readonly MemberProblem[];
};

/** A log whose committed entries survive the loss of any minority of the members that store it. */
export interface ReplicatedLog {
  /**
   * Resolves when the payload is committed (durable on a quorum). Concurrent proposals are submitted in order,
   * but one that is retried can commit after a later one. To guarantee the order, await each proposal.
   * @throws ClusterduckError NOT_LEADER or OVERLOADED (no effect), STOPPING or DISK_FAILED (outcome unknown).
   */
  propose(payload: Uint8Array): Promise<LogPosition>;
  /**
   * Yields the committed entries after `afterIndex`, in order and without gaps, then new ones as they commit. Ends when
   * `signal` aborts or the log closes.
   * @throws ClusterduckError CONFLICT if a snapshot has replaced the requested entries.
   */
  entries(afterIndex: number, signal: AbortSignal): AsyncIterable<LogEntry>;
  /**
   * Supports linearizable reads on any member. Once the returned index is applied, a read sees every change that was
   * acknowledged before this call.
   * @throws ClusterduckError UNREACHABLE if no leader confirms the index in time, OVERLOADED, STOPPING.
   */
  readBarrier(): Promise<number>;
  /** The latest snapshot, or null. Read its data promptly, because a later snapshot replaces it. */
  loadSnapshot(): Promise<LogSnapshot | null>;
  /** Replaces all entries up to the snapshot's position, durably and atomically. */
  saveSnapshot(snapshot: LogSnapshot): Promise<void>;
  leadership(): Leadership;
  /** Calls `callback` on every leadership change. Returns a function that unsubscribes. */
  onLeadership(callback: (leadership: Leadership) => void): () => void;
  /** Configured voting members, sorted. */
  members(): readonly string[];
  status(): LogStatus;
  /**
   * Makes a single-member change, and resolves when it is committed.
   * @throws ClusterduckError NOT_LEADER or CONFLICT (no effect), STOPPING or UNREACHABLE (outcome unknown).
   */
  changeMembership(change: MembershipChange): Promise<void>;
  /**
   * Transfers leadership to `to`, or to the most up-to-date voter if null. Resolves when there is a new leader.
   * @throws ClusterduckError NOT_LEADER, or CONFLICT if no voter can take over or the transfer times out.
   */
  transferLeadership(to: string | null): Promise<void>;
  /**
   * For etcd, where coordinators register themselves. Undoes a registration made by this start, so that a coordinator
   * that fails to start can retry with the same ID. An existing member stays. Never rejects.
   */
  withdraw?(): Promise<void>;
  close(): Promise<void>;
}

/**
 * What a restore adds to the term: more than any realistic number of elections. A restored coordinator does not know
 * which term the others have reached, and proxies and agents reject a term below the highest that they have seen.
 */
export const TERM_JUMP = 2 ** 20;
