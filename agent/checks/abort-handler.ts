import { memoizeByObject } from "../../common/memoize.js";

/** A replaceable abort callback. The user of the signal sets `handle` to null when it is done. */
export type AbortHandler = { handle: (() => void) | null };

/**
 * Returns the handler of a signal that consecutive health checks reuse, and installs it on first use. One listener
 * serves all of them, because adding and removing a listener costs more than the rest of a fast check. A signal has
 * only one handler, so the caller must have exclusive use of the signal.
 */
export const ensureAbortHandler = memoizeByObject((signal: AbortSignal): AbortHandler => {
  const handler: AbortHandler = { handle: null };
  signal.addEventListener("abort", () => handler.handle?.(), { once: true });
  return handler;
});
