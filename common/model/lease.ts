/** The right of a Redis to accept writes: what agents and coordinators must agree on. */
import type { NodeRef } from "./node.js";

/** How long a lease lasts, counted from the agent's request. */
export const LEASE_MS = 1_200;
/** Short enough that several requests may get lost. */
export const RENEW_EVERY_MS = 300;
/**
 * Without a lease, a primary accepts writes for this long after it has seen all other nodes replicate from it. Before a
 * promotion the leader therefore keeps one replica detached for longer than this.
 */
export const FAILSAFE_MS = 1_000;

/** These are wire values. */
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

/** What a server is doing, as its local agent sees it. `unknown`: it does not respond, and its process is not visible. */
export type Activity = "responsive" | "busy" | "stopped" | "stuck" | "gone" | "unknown";

export type Liveness = {
  readonly activity: Activity;
  /** Time since the server last responded, or null if it never has. */
  readonly silentMs: number | null;
  readonly isProcessVisible: boolean;
};

export type FencingReport = {
  readonly state: FencingState;
  /** The server is fenced, but the failsafe may make it the primary again. */
  readonly isResumable: boolean;
  /** Null from older agents. */
  readonly liveness: Liveness | null;
};

export type GuardedNode = FencingReport & { readonly node: NodeRef };

export type LeaseResponse = {
  /** When the agent sent its request, by its own clock. Zero if the message is unsolicited. */
  readonly askedAtMs: number;
  readonly granted: readonly NodeRef[];
  readonly refused: readonly NodeRef[];
};
