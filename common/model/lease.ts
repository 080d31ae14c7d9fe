/** Leases, which permit a Redis primary to accept writes: the timings and types that agents and coordinators share. */
import type { NodeRef } from "./node.js";

/** How long a lease lasts, counted from the agent's request. */
export const LEASE_MS = 1_200;
/** How often the agent renews a lease. Short enough that several requests may get lost. */
export const RENEW_EVERY_MS = 300;
/**
 * Without a lease, a primary accepts writes for this long after it has seen all other nodes replicate from it. Before a
 * promotion the leader therefore keeps one replica detached for longer than this.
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
};

export type GuardedNode = FencingReport & { readonly node: NodeRef };

export type LeaseResponse = {
  /** When the agent sent its request, by its own clock. Zero if the message is unsolicited. */
  readonly askedAtMs: number;
  readonly granted: readonly NodeRef[];
  readonly refused: readonly NodeRef[];
};
