/** The most nodes that one rolling restart may restart concurrently. */
export const RESTART_PARALLEL_MAX = 100;

/** How long the requests of a draining node may take, in a rolling restart or a host drain. */
export const DEFAULT_DRAIN_TIMEOUT_MS = 30_000;

export type DrainStatus = {
  /** The proxies that may still send new traffic to the node. */
  readonly unconfirmed: readonly string[];
  /** A discovery client may still have the node in its cache. That ends by itself, so it never stops a restart. */
  readonly isCached?: boolean;
  /** The node left rotation long enough ago for the proxies' statuses to reflect it. */
  readonly isSettled: boolean;
  readonly connections: number;
  /** When the oldest count was taken, on the monotonic clock. -Infinity unless the counts cover all requests. */
  readonly countedAtMs: number;
};
