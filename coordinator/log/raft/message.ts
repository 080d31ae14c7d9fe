import type { RaftEntry, Position } from "./entry.js";
import type { Membership } from "./membership/membership.js";

/**
 * A message between members. Messages may be lost, duplicated, delayed and reordered, and the sender never blocks on a
 * reply. `term` is always the sender's current term, in replies too.
 */
export type RaftMessage = { readonly from: string; readonly to: string; readonly term: number } & MessageBody;

export type MessageBody =
  | PreVote
  | PreVoteReply
  | Vote
  | VoteReply
  | Append
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | InstallSnapshot
  | TimeoutNow
  | ReadIndex
  | ReadIndexReply
  | Propose
  | ProposeReply;

export type MessageOf<Kind extends MessageBody["kind"]> = Extract<RaftMessage, { readonly kind: Kind }>;

/** Asks for a hypothetical vote in the next term. Changes no state at the receiver. Dissertation, section 9.6. */
type PreVote = { readonly kind: "preVote"; readonly last: Position };

/** `askedTerm` is the term of the request, so that replies to an earlier request can be ignored. */
type PreVoteReply = {
  readonly kind: "preVoteReply";
  readonly askedTerm: number;
  readonly isGranted: boolean;
};

/** RequestVote. `isTransfer` means the leader requested the election, so voters do not protect that leader. */
type Vote = { readonly kind: "vote"; readonly last: Position; readonly isTransfer: boolean };

type VoteReply = { readonly kind: "voteReply"; readonly isGranted: boolean };

/** AppendEntries. `entries` follow `previous`, and are empty if the message only probes or sends `commit`. */
export type Append = {
  readonly kind: "append";
  readonly previous: Position;
  readonly entries: readonly RaftEntry[];
  /** The leader's commit index. The receiver adopts it only as far as this message proves that logs match. */
  readonly commit: number;
  /** If set, the receiver replies only to reject. Used to send a new commit index to an up-to-date peer. */
  readonly isQuiet?: boolean;
};

/**
 * If accepted, the receiver's durable log matches the leader's up to `match`. If rejected, the receiver lacks
 * `previous` (whose index is `rejected`), and `hint` is the last position at which the logs could match.
 */
export type AppendReply =
  | { readonly kind: "appendReply"; readonly isAccepted: true; readonly match: number }
  | {
      readonly kind: "appendReply";
      readonly isAccepted: false;
      readonly rejected: number;
      readonly hint: Position;
    };

/** Resets the follower's election timer. `round` identifies the leadership check for pending reads. */
type Heartbeat = { readonly kind: "heartbeat"; readonly round: number };

/** `commit` is the follower's commit index. If it lags, the leader resends its own in an append. */
export type HeartbeatReply = {
  readonly kind: "heartbeatReply";
  readonly round: number;
  readonly commit: number;
};

/**
 * Sent when the receiver needs entries that the leader has compacted. The leader's runner streams its latest snapshot
 * in chunks, and substitutes that snapshot's metadata if it is newer than `last`. The receiver's runner passes the
 * message to its core once the data is complete and verified.
 */
type InstallSnapshot = { readonly kind: "installSnapshot" } & SnapshotMeta;

/** A snapshot's last included entry, and the membership as of that entry. */
export type SnapshotMeta = { readonly last: Position; readonly membership: Membership };

/** Tells the target of a leadership transfer to start an election now. Dissertation, section 3.10. */
type TimeoutNow = { readonly kind: "timeoutNow" };

/**
 * Identifies a request across members and restarts. `client` must change whenever `sequence` restarts, or a reply to a
 * request from before the restart could be matched to a new request.
 */
export type RequestId = { readonly client: string; readonly sequence: number };

/** A follower's request for the index that a linearizable read must wait for. */
type ReadIndex = { readonly kind: "readIndex"; readonly request: RequestId };

/** `index` is null if the receiver of the request is not the leader, or stepped down meanwhile. */
type ReadIndexReply = {
  readonly kind: "readIndexReply";
  readonly request: RequestId;
  readonly index: number | null;
};

/** A proposal forwarded by a follower. A receiver that is not the leader refuses it and never forwards it. */
type Propose = { readonly kind: "propose"; readonly request: RequestId; readonly payload: Uint8Array };

type ProposeReply = {
  readonly kind: "proposeReply";
  readonly request: RequestId;
  readonly outcome: ForwardOutcome;
};

/** Why a proposal was refused. A refused proposal has no effect. */
export type ProposalRefusal =
  /** Retry with the leader, if one is known. */
  | "notLeader"
  /** A leadership transfer is in progress. Retry shortly. */
  | "transferring"
  /** Too many bytes are uncommitted. Retry when some are committed. */
  | "tooManyUncommitted";

/** An `appended` proposal succeeds if `position` commits, and is lost if another term takes that index. */
export type ForwardOutcome =
  | { readonly kind: "appended"; readonly position: Position }
  | { readonly kind: "refused"; readonly reason: ProposalRefusal };
