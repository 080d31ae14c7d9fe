import { formatDuration } from "../../../common/text/duration.js";
import { counted } from "../../../common/text/plural.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import { ballotToWire } from "../../../common/wire/ballot.js";
import { MAX_DECISIONS_PER_NODE } from "../../state/bounds.js";
import { previousPrimary } from "../../state/failover/failover-records.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { hasFlappedRecently, returnAtMs } from "../../state/nodes/damping.js";
import { allowedRemovals } from "../../state/nodes/ranking.js";
import { protectedNodes } from "../../state/nodes/rotation.js";
import { clusterNodes } from "../../state/state.js";
import { scopedContext } from "../access/scoped-context.js";
import { laggingProxyNames } from "../status/consequences.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { readNodeRef, requireNode, nodesInOrder, requireCluster } from "../rpc/arguments.js";
import { heldProblems } from "../status/problems/node-problems.js";
import { balancerViews } from "../views/balancer.js";
import { clusterViews } from "../views/cluster.js";
import { decisionView, eventView } from "../views/event.js";
import { failoverView } from "../views/failover.js";
import { nodeView, checkViews } from "../views/node.js";
import { runView } from "../views/run.js";

const EVENTS_SHOWN = 10;
const RUNS_SHOWN = 10;
const FAILOVERS_SHOWN = 3;

/** Explains a node's state: the evidence, the rules, the decisions and their effects. */
export function explainMethod(context: ControlContext): ControlHandlers["explain"] {
  const { replica, knowledge } = context;
  return async (request) => {
    const { state } = replica;
    const node = requireNode(state, readNodeRef(request.node));
    const ballot = knowledge.ballotOf(node);
    return {
      node: nodeView(node, context),
      ...(ballot === null ? {} : { current: ballotToWire(ballot) }),
      hold: holdReasonText(node, context),
      cuts: decisionsOf(node, state).map(decisionView),
      requestEvents: requestEventsOf(node, state).map((event) => eventView(event, state)),
      checks: checkViews(node, context),
      runs: [...state.runs.values()]
        .filter(
          (run) => node.cutIndex > 0 && run.eventIndex === node.cutIndex && run.cluster === node.cluster,
        )
        .slice(0, RUNS_SHOWN)
        .map((run) => runView(run, state)),
      balancers: balancerViews(context).filter(({ clusters }) => clusters?.includes(node.cluster)),
      rules: ruleTextsOf(node, state, context.clock.wallMs()),
      lateProxies: [...laggingProxyNames([node], context)],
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

/** Why the committed state is not changing, or empty. Only the leader has the votes to give a full reason. */
export function holdReasonText(
  node: NodeRecord,
  { log, knowledge }: Pick<ControlContext, "log" | "knowledge">,
): string {
  const { leaderId, isLeader } = log.leadership();
  if (leaderId === null) return "no leader is elected, so its state cannot change";
  if (isLeader) return knowledge.holdReasonOf(node);
  const verdict = knowledge.ballotOf(node)?.verdict ?? "unknown";
  return verdict === "unknown" || verdict === node.state
    ? ""
    : `this coordinator votes ${verdict}; the leader, ${leaderId}, counts the votes`;
}

/** The node's recent decisions, newest first, without other nodes or an earlier node at the same address. */
function decisionsOf(node: NodeRecord, state: StateView): StateView["cuts"] {
  return state.cuts
    .filter((decision) => decision.index > node.epoch)
    .map((decision) => ({
      ...decision,
      transitions: decision.transitions.filter(
        (each) => each.node.cluster === node.cluster && each.node.addr === node.addr,
      ),
    }))
    .filter((decision) => decision.transitions.length > 0)
    .slice(-MAX_DECISIONS_PER_NODE)
    .reverse();
}

function requestEventsOf({ cluster, addr, epoch }: NodeRecord, state: StateView): StateView["events"] {
  return state.events
    .filter(
      (event) =>
        event.type === "requests" && event.cluster === cluster && event.addr === addr && event.index > epoch,
    )
    .slice(-EVENTS_SHOWN)
    .reverse();
}

export function ruleTextsOf(node: NodeRecord, state: StateView, nowMs: number): string[] {
  const cluster = state.config.value.clusters[node.cluster];
  if (cluster === undefined) return [];
  const { policy, checks } = cluster;
  const size = protectedNodes(clusterNodes(state, node.cluster), cluster).length;
  const removable = Math.min(size, allowedRemovals(size, policy.removalBudget));
  const flapping = hasFlappedRecently(node, nowMs)
    ? `; this node counts as flapping until ${formatUtcTime(returnAtMs(node.damping), nowMs)}`
    : "";
  return [
    ...checks.map(
      (check) =>
        `Check ${check.id}: every ${formatDuration(check.everyMs)}, timeout ${formatDuration(check.timeoutMs)}; ` +
        `fails after ${counted(check.fall, "consecutive failure")}, recovers after ${counted(check.rise, "consecutive pass", "consecutive passes")}`,
    ),
    `Quorum of coordinators: ${policy.quorum}`,
    `Removal budget: ${removable} of ${counted(size, "node")} (${Math.round(policy.removalBudget * 100)} % of the cluster, minimum 1); only slow and flapping nodes count`,
    `Panic mode: when more than ${Math.round(policy.panicThreshold * 100)} % of the nodes are unhealthy`,
    `Flap damping: ${policy.isDampingEnabled ? `on${flapping}` : "off"}`,
  ];
}

/** Explains a cluster: its nodes, the safeguards in effect, its load balancers and its recent events. */
export function explainClusterMethod(context: ControlContext): ControlHandlers["explainCluster"] {
  const { replica } = context;
  return async (request, { who }) => {
    const { state } = replica;
    const { name } = requireCluster(scopedContext(who, context).replica.state, request.name);
    return {
      cluster: clusterViews(state, context.clock.wallMs()).find((each) => each.name === name),
      nodes: nodesInOrder(state, name).map((node) => nodeView(node, context)),
      protections: safeguardTexts(name, context),
      balancers: balancerViews(context).filter(({ clusters }) => clusters?.includes(name)),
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
    ...context.modules.running.flatMap(({ explainCluster }) => explainCluster?.(name, context) ?? []),
    ...heldProblems(clusterNodes(state, name), context).map(({ message }) => message ?? ""),
  ];
}
