import { formatDuration } from "../../../common/text/duration.js";
import { counted } from "../../../common/text/plural.js";
import { ballotToWire } from "../../../common/wire/ballot.js";
import { MAX_DECISIONS_PER_NODE } from "../../state/bounds.js";
import { previousPrimary } from "../../state/failover/failover-report.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { allowedRemovals } from "../../state/nodes/removal-budget.js";
import { protectedNodes } from "../../state/nodes/rotation.js";
import { clusterNodes } from "../../state/state.js";
import { lateProxies } from "../status/consequences.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { readNodeRef, requireNode } from "../rpc/lookup.js";
import { balancerViews } from "../views/balancer.js";
import { checkViews } from "../views/check.js";
import { cutView } from "../views/event.js";
import { failoverView } from "../views/failover.js";
import { nodeView } from "../views/node.js";
import { runView } from "../views/run.js";
import { upToDate } from "../rpc/read-barrier.js";

const RUNS_SHOWN = 10;
const FAILOVERS_SHOWN = 3;

/** Why a node is in the state it is in: evidence, rule, cut, and what followed from it. */
export function explainMethod(context: ControlContext): ControlHandlers["explain"] {
  const { replica, knowledge } = context;
  return async (request) => {
    await upToDate(replica, request);
    const { state } = replica;
    const node = requireNode(state, readNodeRef(request.node));
    const ballot = knowledge.ballotOf(node);
    const served = Object.values(state.config.value.balancers)
      .filter((balancer) => balancer.clusters.includes(node.cluster))
      .map((balancer) => balancer.name);
    return {
      node: nodeView(node, context),
      ...(ballot === null ? {} : { current: ballotToWire(ballot) }),
      hold: holdWords(node, context),
      cuts: cutsOf(node, state).map(cutView),
      checks: checkViews(node, context),
      runs: [...state.runs.values()]
        .filter(
          (run) => node.cutIndex > 0 && run.eventIndex === node.cutIndex && run.cluster === node.cluster,
        )
        .slice(0, RUNS_SHOWN)
        .map((run) => runView(run, state)),
      balancers: balancerViews(context, { withConfig: false }).filter((each) =>
        served.includes(each.name ?? ""),
      ),
      rules: rulesOf(node, state),
      lateProxies: [...lateProxies([node], context)],
      failovers: [...state.failovers.values()]
        .filter(
          (record) =>
            record.cluster === node.cluster &&
            [record.to, previousPrimary(state, record)].includes(node.addr),
        )
        .slice(-FAILOVERS_SHOWN)
        .reverse()
        .map((record) => failoverView(record, context)),
    };
  };
}

/** What keeps the committed state; empty: nothing. The votes are sent to whoever leads, so only that one can count them. */
export function holdWords(
  node: NodeRecord,
  { log, knowledge }: Pick<ControlContext, "log" | "knowledge">,
): string {
  const { leaderId, isLeader } = log.leadership();
  if (leaderId === null) return "no leader is elected, so its state cannot change";
  if (isLeader) return knowledge.holdOf(node);
  const verdict = knowledge.ballotOf(node)?.verdict ?? "unknown";
  return verdict === "unknown" || verdict === node.state
    ? ""
    : `this coordinator votes ${verdict}; the leader, ${leaderId}, counts the votes`;
}

/** Cuts that changed this very node (not an earlier one of the same address), newest first, cut down to it. */
function cutsOf(node: NodeRecord, state: StateView): StateView["cuts"] {
  return state.cuts
    .filter((cut) => cut.index > node.epoch)
    .map((cut) => ({
      ...cut,
      transitions: cut.transitions.filter(
        (each) => each.node.cluster === node.cluster && each.node.addr === node.addr,
      ),
    }))
    .filter((cut) => cut.transitions.length > 0)
    .slice(-MAX_DECISIONS_PER_NODE)
    .reverse();
}

function rulesOf(node: NodeRecord, state: StateView): string[] {
  const cluster = state.config.value.clusters[node.cluster];
  if (cluster === undefined) return [];
  const { policy, checks } = cluster;
  const size = protectedNodes(clusterNodes(state, node.cluster)).length;
  const removable = Math.min(size, allowedRemovals(size, policy.removalBudget));
  return [
    ...checks.map(
      (check) =>
        `Check ${check.id}: every ${formatDuration(check.everyMs)}, timeout ${formatDuration(check.timeoutMs)}; ` +
        `fails after ${counted(check.fall, "consecutive failure")}, recovers after ${counted(check.rise, "consecutive pass", "consecutive passes")}`,
    ),
    `Quorum of coordinators: ${policy.quorum}`,
    `Removal budget: ${removable} of ${counted(size, "node")} (${Math.round(policy.removalBudget * 100)} % of the cluster, minimum 1); conclusive failures do not count`,
    `Panic mode: when more than ${Math.round(policy.panicThreshold * 100)} % of the nodes are unhealthy`,
    `Flap damping: ${policy.isDampingEnabled ? "on" : "off"}`,
  ];
}
