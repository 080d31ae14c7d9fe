/** The most nodes that one rolling restart may restart concurrently. */
export const RESTART_PARALLEL_MAX = 100;
