import type { StateView } from "../state/model.js";
import { isAssessed } from "../state/state.js";

/** How long to wait for the remaining nodes, if some already have a verdict. */
export const FIRST_ROUND_GRACE_MS = 10_000;
/** How long to wait if no node has a verdict. Proxies then use all nodes, as they would without clusterduck. */
export const NO_VERDICT_GRACE_MS = 20_000;

/**
 * Whether a cluster has enough health results to be delivered. Right after startup all nodes are unknown, and rendering
 * them as out of rotation would cause an outage. So every node needs a decision or an override. The wait is limited, so
 * that a node that cannot be checked (wrong password) does not block the others. Pure.
 */
export function hasInitialResults(state: StateView, cluster: string, waitedMs: number): boolean {
  let decided = 0;
  let undecided = 0;
  for (const node of state.nodes.values()) {
    if (node.cluster !== cluster) continue;
    if (isAssessed(node)) decided++;
    else undecided++;
  }
  if (undecided === 0 || hasNoChecks(state, cluster)) return true;
  return waitedMs >= (decided > 0 ? FIRST_ROUND_GRACE_MS : NO_VERDICT_GRACE_MS);
}

function hasNoChecks(state: StateView, cluster: string): boolean {
  const { clusters } = state.config.value;
  return Object.hasOwn(clusters, cluster) && clusters[cluster]?.checks.length === 0;
}
