import type { MessageInitShape } from "@bufbuild/protobuf";

import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import type { ClusterSummarySchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { clusterAvailability } from "../../state/availability/status.js";
import { currentPrimary } from "../../state/failover/primary.js";
import { clusterNodes } from "../../state/state.js";
import type { StateView } from "../../state/model.js";
import { getsTraffic } from "../status/effective-rotation.js";

/** A summary of every configured cluster, with its node counts by state. */
export function clusterViews(
  state: StateView,
  nowMs: number,
): MessageInitShape<typeof ClusterSummarySchema>[] {
  const balancers = Object.values(state.config.value.balancers);
  return Object.values(state.config.value.clusters).map((cluster) => {
    const nodes = clusterNodes(state, cluster.name);
    const count = (wanted: string): number => nodes.filter((node) => node.state === wanted).length;
    const status = clusterAvailability(state, cluster.name);
    return {
      name: cluster.name,
      type: cluster.type,
      tags: [...(cluster.tags ?? [])],
      nodes: nodes.length,
      healthy: count("healthy"),
      degraded: count("degraded"),
      down: count("down"),
      unknown: count("unknown"),
      active: nodes.filter((node) => getsTraffic(node, state, nowMs)).length,
      isInPanic: state.panics.has(cluster.name),
      checks: cluster.checks.length,
      triggers: cluster.triggers.length,
      balancers: balancers.filter((each) => each.clusters.includes(cluster.name)).map((each) => each.name),
      status: status === "noData" ? "unknown" : status,
      primary: currentPrimary(state, cluster.name)?.node.addr ?? "",
      failover: CLUSTER_TYPES[cluster.type].hasFailover ? (cluster.failover ?? "manual") : "",
    };
  });
}
