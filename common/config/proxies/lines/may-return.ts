/**
 * Ends the disabled `server` line of a node that may serve again once it passes the proxy's check. The applier acts on it,
 * so the server stays out in a proxy that has just started, and with an older agent.
 * Parsed back from files on disk, so it must not change. A node's comment cannot contain its tab.
 */
export const MAY_RETURN_COMMENT = " #\tmay return";

/**
 * How often a proxy checks a failed server, given the interval for a working one. We remove a server as soon as it stops, so
 * after a quick restart any delay costs capacity that a proxy with slower checks would never have lost.
 */
export function recoveryIntervalMs(intervalMs: number): number {
  return Math.min(1_000, Math.ceil(intervalMs / 4));
}
