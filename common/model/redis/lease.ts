/** Leases, which permit a Redis primary to accept writes: the types that agents and coordinators share. */
import type { NodeRef } from "../node.js";

/** A Redis server's state as its agent reports it. These are wire values; "following" means a replica. */
export type FencingState =
  /** A primary that accepts writes. */
  | "leading"
  | "following"
  /** A replica whose agent expects its promotion. */
  | "ready"
  /** Rejects writes, or will as soon as the process continues. */
  | "fenced"
  /** The agent cannot fence it. */
  | "unable";

/** A server's state as its agent sees it. `gone`: it has exited. `unknown`: no response, and no visible process. */
export type Activity = "responsive" | "busy" | "stopped" | "stuck" | "gone" | "unknown";

export type Liveness = {
  readonly activity: Activity;
  /** Time since the server last responded, or null if it never has. */
  readonly silentMs: number | null;
  readonly isProcessVisible: boolean;
};

/** What a server replied `Liveness.silentMs` ago. `outline` stands for everything but the figures; see `outlineOf`. */
export type ServerSample = {
  readonly outline: string;
  readonly offset: number;
  readonly keys: number;
  readonly aofBytes: number;
};

/** A primary process, and the replication IDs that a replica's agent has seen it take, newest first. */
export type FollowedPrimary = { readonly runId: string; readonly replicationIds: readonly string[] };
export const FOLLOWED_IDS_MAX = 32;

export type FencingReport = {
  readonly state: FencingState;
  /** The server is fenced, but may accept writes again without a lease, by the failsafe. */
  readonly isResumable: boolean;
  /** Whether the server responds and its process runs. Null from older agents. */
  readonly liveness: Liveness | null;
  /** The process that the agent last reached, or empty. Absent from older agents. */
  readonly runId?: string | undefined;
  /** The `LeaseTerms.id` that the agent has stored on disk. */
  readonly termsId?: string | undefined;
  /**
   * The process that this replica replicates from, the time since the agent last saw it as a primary, and its offset
   * then. The offset is absent while that process responds, and from older agents.
   */
  readonly upstream?:
    | { readonly runId: string; readonly silentMs: number; readonly offset?: number }
    | undefined;
  /** The last primary of this replica, if that process has changed its replication ID. Absent from older agents. */
  readonly followed?: FollowedPrimary | undefined;
  /** The agent only observes the server, so "fenced" means that it would be. */
  readonly isObserved?: true | undefined;
  /** The process is about to stop, so no switchover may choose it. */
  readonly isStopping?: true | undefined;
  /** Absent while the server does not respond, and from older agents. */
  readonly sample?: ServerSample | undefined;
};

/** The conditions under which a primary may accept writes. They belong to one period of one process as the primary. */
export type LeaseTerms = {
  /** Unique for each version of the terms. Empty while the primary changes, when only `leaseMs` is valid. */
  readonly id: string;
  readonly leaseMs: number;
  /** The run IDs of the replicas that may be promoted, by address. No lease is needed while they all replicate. */
  readonly watched: Readonly<Record<string, string>>;
  /** Every leader waits one lease after a failsafe query, however it is counted. Sent with a grant, and not stored. */
  readonly trustsCounters?: boolean;
};

/** The newest terms, and what holds even if the agent still obeys earlier ones. */
export type CommittedTerms = LeaseTerms & {
  /** Counts the commits. The state machine accepts only the next one, so a deposed leader cannot bring back old terms. */
  readonly revision: number;
  /** The replicas that the agent certainly watches. */
  readonly promotable: readonly string[];
  /** The longest lease that the agent may hold. */
  readonly leaseMaxMs: number;
};

export type GuardedNode = FencingReport & { readonly node: NodeRef };

export type LeaseRequest = {
  /** When the agent sent the request, by its own clock. A lease counts from then. */
  readonly askedAtMs: number;
  readonly nodes: readonly GuardedNode[];
  /** The leader has not responded directly of late, so every other coordinator passes the request on. */
  readonly needsRelay?: boolean;
};

export type LeaseResponse = {
  /** When the agent sent its request, by its own clock. Zero if the message is unsolicited. */
  readonly askedAtMs: number;
  readonly granted: readonly NodeRef[];
  readonly refused: readonly NodeRef[];
  /** A granted node without terms gets the shortest lease. */
  readonly terms?: readonly (LeaseTerms & { readonly node: NodeRef })[];
  /** Why a replica could not take over from its primary now, by node key. */
  readonly objections?: Readonly<Record<string, string>>;
  /** The run IDs of the primaries whose agents have just reported them to exist. */
  readonly livingRunIds?: readonly string[];
  /** The shortest lease among the request's clusters. 0 if unknown. */
  readonly shortestLeaseMs?: number;
  /** The agent may use `TIMING.restingBeatMs`. */
  readonly mayRest?: boolean;
  /** Another coordinator has passed the request on to the leader. */
  readonly isRelayed?: boolean;
};

/** `promotionId` is the replication ID before the server's last promotion. It names the period as primary. */
export type StoredTerms = LeaseTerms & {
  readonly promotionId: string;
  /** The server's replication ID while it has a fence that the failsafe may lift. */
  readonly resumableId?: string | undefined;
};
