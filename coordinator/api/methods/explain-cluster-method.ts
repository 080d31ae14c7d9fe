import { formatUtcTime } from "../../../common/text/time-format.js";
import { scopedContext } from "../access/scoped-context.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { clusterNodes } from "../../state/state.js";
import { nodesInOrder, requireCluster } from "../rpc/lookup.js";
import { heldProblems } from "../status/node-problems.js";
import { poolServerTexts } from "../status/pool-text.js";
import { syncUnlessStale } from "../rpc/read-barrier.js";
import { balancerViews } from "../views/balancer.js";
import { clusterViews } from "../views/cluster.js";
import { eventView } from "../views/event.js";
import { nodeView } from "../views/node.js";

const EVENTS_SHOWN = 10;

/** Explains a cluster: its nodes, the safeguards in effect, its load balancers and its recent events. */
export function explainClusterMethod(context: ControlContext): ControlHandlers["explainCluster"] {
  const { replica } = context;
  return async (request, { who }) => {
    await syncUnlessStale(replica, request);
    const { state } = replica;
    const { name } = requireCluster(scopedContext(who, context).replica.state, request.name);
    const balancers = balancerViews(context, { withConfig: false });
    const cluster = clusterViews(state, context.clock.wallMs()).find((each) => each.name === name);
    return {
      ...(cluster === undefined ? {} : { cluster }),
      nodes: nodesInOrder(state, name).map((node) => nodeView(node, context)),
      protections: safeguardTexts(name, context),
      balancers: balancers.filter((each) => each.clusters?.includes(name) === true),
      events: state.events
        .filter((event) => event.cluster === name)
        .slice(-EVENTS_SHOWN)
        .reverse()
        .map((event) => eventView(event, state)),
    };
  };
}

function safeguardTexts(name: string, context: ControlContext): string[] {
  const { replica, log, clock } = context;
  const { state } = replica;
  const hasLeader = log.leadership().leaderId !== null;
  const panic = state.panics.get(name);
  return [
    ...(hasLeader ? [] : ["No leader is elected, so node states cannot change"]),
    ...(panic === undefined ? [] : [`In panic mode since ${formatUtcTime(panic.sinceMs, clock.wallMs())}`]),
    ...poolServerTexts(name, context),
    ...heldProblems(clusterNodes(state, name), context).map(({ message }) => message ?? ""),
  ];
}
