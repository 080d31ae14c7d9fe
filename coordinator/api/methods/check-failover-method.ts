import type { ControlContext, ControlHandlers } from "../context.js";
import { requireCluster } from "../rpc/lookup.js";

/** Reports whether an automatic failover of a cluster would work, as a checklist. */
export function checkFailoverMethod(context: ControlContext): ControlHandlers["checkFailover"] {
  return async (request) => {
    const { replica, readiness } = context;
    await replica.readBarrier();
    const cluster = requireCluster(replica.state, request.cluster);
    const { primary, wouldPromote, items } = await readiness.check(cluster);
    return {
      cluster: cluster.name,
      mode: cluster.failover ?? "manual",
      isReady: items.every(({ result }) => result !== "failed"),
      primary: primary ?? "",
      wouldPromote: wouldPromote ?? "",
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
