import { currentPrimary } from "../../coordinator/state/failover/primary.js";
import type { StateView } from "../../coordinator/state/model.js";
import { clusterNodes } from "../../coordinator/state/state.js";
import type { ReplicationSummary } from "../redis/failover/reports/replication-summary.js";

/** For a cluster that has a check with `roles`. The check decides how far behind a replica may be. */
export function summarizeCheckedRoles(state: StateView, cluster: string): ReplicationSummary {
  const primary = currentPrimary(state, cluster);
  const inSync = clusterNodes(state, cluster)
    .filter((node) => node.role === "replica" && node.state === "healthy")
    .map(({ addr }) => addr);
  return { primary: primary?.isServing === true ? primary.node.addr : null, inSync, hasReplicas: true };
}
