/** Fences of Redis primaries, as agents report them and as people are notified of them. */
import type { NodeRef } from "../node.js";

/** `external`: the agent found its primary fenced, by the leader or by an operator. */
export const FENCE_CAUSES = ["expired", "replaced", "restarted", "external"] as const;
export type FenceCause = (typeof FENCE_CAUSES)[number];

/** `fenced` while the fence lasts, then the server's new role. `unknown`: the agent has stopped managing the server. */
export const FENCE_OUTCOMES = ["fenced", "primary", "replica", "unknown"] as const;
export type FenceOutcome = (typeof FENCE_OUTCOMES)[number];

/** How many fences an agent keeps, and so the most that one message holds. */
export const MAX_LOGGED_FENCES = 200;

/** One entry of an agent's fence log. `sinceMs` is on the clock of the process that holds the value. */
export type LoggedFence = {
  readonly id: string;
  readonly node: NodeRef;
  readonly reason: FenceCause;
  readonly sinceMs: number;
  /** How long the server is known to have been fenced. */
  readonly durationMs: number;
  readonly outcome: FenceOutcome;
  /** The agent only observes the server, and would have fenced it. */
  readonly isObserved?: true;
};

/** The fences that the coordinators have not recorded yet. `challengeMs` echoes the last one on this stream, or is 0. */
export type FenceBatch = { readonly fences: readonly LoggedFence[]; readonly challengeMs: number };

/** The leader's response to a batch: what it has committed, or a request to send the batch again with `challengeMs`. */
export type FenceReceipt = {
  readonly recorded: readonly { readonly id: string; readonly outcome: string }[];
  readonly challengeMs: number;
};

/** A fence of a cluster's primary, for events and notifications. Times are Unix milliseconds. */
export type FenceReport = NodeRef & {
  readonly id: string;
  readonly reason: FenceCause;
  readonly sinceMs: number;
  /** When the cluster accepted writes again, and on which node. Null while it does not. */
  readonly end: { readonly atMs: number; readonly primary: string } | null;
};
