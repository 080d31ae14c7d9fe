import { CONFIG_DEFAULTS } from "./defaults.js";
import type { ProxyTargetConfig } from "./model.js";

/** For writing the files and reporting the result. Milliseconds. */
const MARGIN_MS = 10_000;

/** How long one update of a load balancer may take. `reload.timeout` limits the reload, and then the wait for a new worker. */
export function updateTimeoutOf({ validateTimeoutMs, reload }: ProxyTargetConfig): number {
  const defaults = CONFIG_DEFAULTS.balancer;
  const reloadMs = reload.kind === "none" ? 0 : (reload.timeoutMs ?? defaults.reloadCommandTimeoutMs);
  return (validateTimeoutMs ?? defaults.validateTimeoutMs) + 2 * reloadMs + MARGIN_MS;
}
