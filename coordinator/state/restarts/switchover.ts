import { BY_ROLLING_RESTART } from "../../../common/model/redis/failover.js";
import type { StateView } from "../model.js";
import { clusterNodes } from "../state.js";

/**
 * Whether a rolling restart is switching over the cluster's primary, until the former primary's command starts. Health
 * checks then briefly see no primary and degraded replicas, which is planned. A node that is down is not.
 */
export function isRestartSwitchingOver(
  state: Pick<StateView, "restarts" | "failovers" | "nodes">,
  cluster: string,
): boolean {
  const restart = [...state.restarts.values()].find(
    (each) => each.cluster === cluster && each.status === "running",
  );
  if (restart === undefined) return false;
  const change = [...state.failovers.values()].findLast((each) => each.cluster === cluster);
  if (change?.by !== BY_ROLLING_RESTART || change.end?.isDone === false) return false;
  const phase = restart.nodes.find(({ addr }) => addr === change.from)?.phase;
  return (
    Number(change.id) > Number(restart.id) &&
    (phase === "pending" || phase === "draining") &&
    !clusterNodes(state, cluster).some((node) => node.overlay === null && node.state === "down")
  );
}
