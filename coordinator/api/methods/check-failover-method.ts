import { LEASE_MS } from "../../../common/model/lease.js";
import { nodeKey } from "../../../common/model/node.js";
import { clusterNodes } from "../../state/state.js";
import { scopedContext } from "../access/scoped-context.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireCluster } from "../rpc/lookup.js";

/** Reports whether an automatic failover of a cluster would work, as a checklist. */
export function checkFailoverMethod(context: ControlContext): ControlHandlers["checkFailover"] {
  return async (request, { who }) => {
    const { replica, readiness } = context;
    await replica.readBarrier();
    const cluster = requireCluster(scopedContext(who, context).replica.state, request.cluster);
    const { primary, wouldPromote, items } = await readiness.check(cluster);
    return {
      cluster: cluster.name,
      mode: cluster.failover ?? "manual",
      isReady: items.every(({ result }) => result !== "failed"),
      primary: primary ?? "",
      wouldPromote: wouldPromote ?? "",
      guardedNodes: guardedNodes(context, cluster.name),
      items: items.map(({ check, result, message, hint, nodes }) => ({
        check,
        result,
        message,
        hint,
        nodes: [...nodes],
      })),
    };
  };
}

/** An agent that fences nothing sends no lease requests. Its other messages distinguish it from a partitioned agent. */
function guardedNodes({ fleet, replica }: ControlContext, cluster: string): string[] {
  const guarded = new Set(
    fleet
      .sessions()
      .filter(({ lastHeartbeatMs, guardsReportedMs = 0 }) => lastHeartbeatMs - guardsReportedMs < LEASE_MS)
      .flatMap(({ guards }) => guards ?? []),
  );
  return clusterNodes(replica.state, cluster).flatMap((node) =>
    guarded.has(nodeKey(node)) ? node.addr : [],
  );
}
