import { CONFIG_DEFAULTS } from "../defaults.js";
import type { ProxyTargetConfig } from "../schema/balancers/proxy-target.js";

/** Allowance for writing the files and reporting the result. */
const MARGIN_MS = 10_000;

/** Time limit of one load balancer update. `reload.timeout` applies twice: to the reload and the new worker. */
export function updateTimeoutOf({ validateTimeoutMs, reload }: ProxyTargetConfig): number {
  const defaults = CONFIG_DEFAULTS.balancer;
  const reloadMs = reload.kind === "none" ? 0 : (reload.timeoutMs ?? defaults.reloadCommandTimeoutMs);
  return (validateTimeoutMs ?? defaults.validateTimeoutMs) + 2 * reloadMs + MARGIN_MS;
}
