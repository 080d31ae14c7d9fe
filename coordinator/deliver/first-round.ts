import { NO_VERDICT_GRACE_MS } from "../../common/model/delivery.js";
import type { StateView } from "../state/model.js";
import { isAssessed, clusterConfig, clusterNodes } from "../state/state.js";

/** How long to wait for the remaining nodes, if some already have a verdict. */
export const FIRST_ROUND_GRACE_MS = 10_000;

/**
 * Whether a cluster has enough health results to be delivered. Right after startup all nodes are unknown, and rendering
 * them as out of rotation would cause an outage. So every node needs a decision or an override. The wait is limited, so
 * that a node that cannot be checked (wrong password) does not block the others. Pure.
 */
export function hasInitialResults(state: StateView, cluster: string, waitedMs: number): boolean {
  const nodes = clusterNodes(state, cluster);
  if (nodes.every(isAssessed) || clusterConfig(state, cluster)?.checks.length === 0) return true;
  return waitedMs >= (nodes.some(isAssessed) ? FIRST_ROUND_GRACE_MS : NO_VERDICT_GRACE_MS);
}
