import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { historyStartMs } from "../../state/availability/history.js";
import { scopedContext } from "../access/scoped-context.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { headlineOf } from "../status/headline.js";
import { statusProblemsOf } from "../status/problems/problems.js";
import { headlineInputOf } from "../status/headline-input.js";
import { agentViews } from "../views/agent.js";
import { balancerViews } from "../views/balancer.js";
import { clusterViews } from "../views/cluster.js";
import { coordinatorViews } from "../views/coordinator.js";
import { recentFailoverViews } from "../views/failover.js";

/** Returns the overall status. It works without a leader too, because that is when operators need it most. */
export function statusMethod(context: ControlContext): ControlHandlers["getStatus"] {
  return async (_request, { who }) => {
    const { replica, log, coordinatorId, tier } = context;
    const { state } = replica;
    // A coordinator that has not reached a leader since its start has only the state from its disk.
    const asOfMs = tier.knownAtMs() ?? state.atMs;
    const { leaderId, term } = log.leadership();
    const scoped = scopedContext(who, context);
    const problems = statusProblemsOf(scoped);
    let historyMs = Infinity;
    for (const record of state.clusterAvailability.values())
      historyMs = Math.min(historyMs, historyStartMs(record));
    return {
      headline: headlineOf(headlineInputOf(scoped, problems)),
      clusterId: state.clusterId,
      coordinatorId,
      version: context.version,
      leaderId: leaderId ?? "",
      term: BigInt(term),
      commitIndex: BigInt(log.status().commitIndex),
      appliedIndex: BigInt(state.index),
      configRevision: BigInt(state.config.revision),
      clusters: clusterViews(state, context.clock.wallMs()),
      agents: agentViews(context),
      balancers: balancerViews(context),
      problems,
      recentFailovers: recentFailoverViews(scoped),
      uptimeSeconds: (context.clock.monotonicMs() - context.startedAtMs) / 1000,
      coordinators: coordinatorViews(context),
      featureLevel: state.featureLevel.level,
      ...(historyMs === Infinity ? {} : { historySince: timestampFromMs(historyMs) }),
      ...(asOfMs === 0 ? {} : { asOf: timestampFromMs(asOfMs) }),
    };
  };
}
