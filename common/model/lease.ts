/** Leases, which permit a Redis primary to accept writes: the timings and types that agents and coordinators share. */
import type { NodeRef } from "./node.js";

/** The shortest lease, and the only duration that older versions know. A lease counts from the agent's request. */
export const LEASE_MS = 1_200;
/** How often the agent renews a lease. Short enough that several requests may get lost. */
export const RENEW_EVERY_MS = 300;
/**
 * Without a lease, a primary accepts writes for one lease duration after its agent has seen the watched replicas
 * replicate from it. It is only this long if the agent has no terms, or if a replica does not count the agent's queries.
 */
export const FAILSAFE_MS = 1_000;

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

export type FencingReport = {
  readonly state: FencingState;
  /** The server is fenced, but may accept writes again without a lease (see `FAILSAFE_MS`). */
  readonly isResumable: boolean;
  /** Whether the server responds and its process runs. Null from older agents. */
  readonly liveness: Liveness | null;
  /** The process that the agent last reached, or empty. Absent from older agents. */
  readonly runId?: string;
  /** The `LeaseTerms.id` that the agent has stored on disk. */
  readonly termsId?: string;
  /** The process that this replica replicates from, and the time since the agent last saw it as a primary. */
  readonly upstream?: { readonly runId: string; readonly silentMs: number };
  /** The agent only observes the server, so "fenced" means that it would be. */
  readonly isObserved?: true;
  /** The process is about to stop, so no switchover may choose it. */
  readonly isStopping?: true;
};

/** The conditions under which a primary may accept writes. They belong to one period of one process as the primary. */
export type LeaseTerms = {
  /** Unique for each version of the terms. Empty while the primary changes, when only `leaseMs` is valid. */
  readonly id: string;
  readonly leaseMs: number;
  /** The run IDs of the replicas that may be promoted, by address. No lease is needed while they all replicate. */
  readonly watched: Readonly<Record<string, string>>;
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

export type LeaseResponse = {
  /** When the agent sent its request, by its own clock. Zero if the message is unsolicited. */
  readonly askedAtMs: number;
  readonly granted: readonly NodeRef[];
  readonly refused: readonly NodeRef[];
  /** A granted node without terms gets `LEASE_MS`. */
  readonly terms?: readonly (LeaseTerms & { readonly node: NodeRef })[];
  /** Why a replica could not take over from its primary now, by node key. */
  readonly objections?: Readonly<Record<string, string>>;
};
