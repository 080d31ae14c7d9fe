/** The most nodes that one rolling restart may restart concurrently. */
export const RESTART_PARALLEL_MAX = 100;

/** How long the requests of a draining node may take, in a rolling restart or a host drain. */
export const DEFAULT_DRAIN_TIMEOUT_MS = 30_000;
