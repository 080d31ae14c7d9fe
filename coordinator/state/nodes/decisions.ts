import { formatCause } from "../../../common/display/cause-text.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Transition } from "../../../common/model/decision.js";
import { counted } from "../../../common/text/plural.js";
import { keepLast, MAX_DECISIONS, MAX_DECISIONS_PER_NODE } from "../bounds.js";
import { ACCEPTED, refused, wrongTerm, type ApplyContext } from "../context.js";
import { dampingAfter } from "./damping.js";
import { isExternalNode } from "../failover/primary.js";
import { allows } from "../features.js";
import type { CommandResult, NodeRecord } from "../model.js";
import { isRestartSwitchingOver } from "../restarts/switchover.js";
import { heldStateOf } from "../state.js";
import { withCurrentFailures } from "./request-failures.js";

/** Commits a decision: the node state changes that the coordinators voted for. "cut" is its stored name. */
type DecisionCommand = {
  readonly type: "cut";
  readonly transitions: readonly Transition[];
  /** The term in which the votes were counted. The command is rejected in any other term. */
  readonly term?: number;
};

/** Applies and records only the transitions whose node still has the epoch and state that were voted on. */
export function applyDecision(context: ApplyContext, command: DecisionCommand): CommandResult {
  const { index, term, atMs } = context;
  if (command.term !== undefined && command.term !== term)
    return wrongTerm(context, "The decision is outdated: it was made", command.term);
  const applied: Transition[] = [];
  let hasUpdatedDetails = false;
  for (const transition of command.transitions) {
    const node = context.state.nodes.get(nodeKey(transition.node));
    if (node?.epoch !== transition.epoch || node.state !== transition.from) continue;
    if (isReportable(node, transition)) {
      applied.push(transition);
      applyTransition(context, node, transition);
    } else if (!hasDetailsOf(node, transition)) {
      // `cutIndex` stays, or the outdated role of a node that was just promoted would count as confirmed.
      const cause = node.symptom === transition.symptom ? node.cause : transition.cause;
      context.replaceNode({
        ...withDetails(withCurrentFailures(context, node, transition), transition),
        cause,
      });
      hasUpdatedDetails = true;
    }
  }
  if (applied.length === 0) {
    if (hasUpdatedDetails) return ACCEPTED;
    const count = command.transitions.length;
    const message = `The decision is outdated (${counted(count, "state change")}): its nodes have changed or were removed`;
    return refused("CONFLICT", message);
  }
  context.state.cuts.push({ index, term, atMs, transitions: applied });
  keepLast(context.state.cuts, MAX_DECISIONS);
  return ACCEPTED;
}

/** Prunes the transitions that `explain` does not show: those of removed nodes, and all but the newest of the rest. */
export function pruneDecisions({ state }: ApplyContext): void {
  if (!allows(state, "prunedDecisions")) return;
  const counts = new Map<NodeRecord, number>();
  const isShown = (transition: Transition): boolean => {
    const node = state.nodes.get(nodeKey(transition.node));
    if (node?.epoch !== transition.epoch) return false;
    const newer = counts.get(node) ?? 0;
    counts.set(node, newer + 1);
    return newer < MAX_DECISIONS_PER_NODE;
  };
  const newestFirst = state.cuts.toReversed().flatMap((decision) => {
    const transitions = decision.transitions.filter(isShown);
    if (transitions.length === decision.transitions.length) return decision;
    return transitions.length === 0 ? [] : { ...decision, transitions };
  });
  state.cuts = newestFirst.reverse();
}

/** Whether the transition changes anything that operators see as an event and in the node's history. */
function isReportable(node: NodeRecord, transition: Transition): boolean {
  const { role = node.role, standby = node.standby, ip = node.ip } = transition;
  return (
    transition.from !== transition.to ||
    node.isConclusive !== transition.isConclusive ||
    node.role !== role ||
    node.standby !== standby ||
    node.ip !== ip ||
    (transition.symptom === "foreign" && node.symptom !== "foreign")
  );
}

function hasDetailsOf(node: NodeRecord, { runId, symptom, readObjection }: Transition): boolean {
  return node.runId === runId && node.symptom === symptom && node.readObjection === readObjection;
}

/** The node with the transition's run ID, symptom and objection to reads. An absent one is removed. */
function withDetails(node: NodeRecord, transition: Transition): NodeRecord {
  if (hasDetailsOf(node, transition)) return node;
  const { runId, symptom, readObjection } = transition;
  const { runId: _runId, symptom: _symptom, readObjection: _readObjection, ...rest } = node;
  return {
    ...rest,
    ...(runId === undefined ? {} : { runId }),
    ...(symptom === undefined ? {} : { symptom }),
    ...(readObjection === undefined ? {} : { readObjection }),
  };
}

function applyTransition(context: ApplyContext, node: NodeRecord, transition: Transition): void {
  const { from, to, cause, isConclusive } = transition;
  const { role = node.role, standby = node.standby, zone = node.zone, ip = node.ip } = transition;
  const hasChanged = from !== to;
  // A rolling restart causes this downtime, so it is no flap and fires no trigger.
  const isUnplanned =
    hasChanged &&
    node.overlay?.restart === undefined &&
    (to === "down" || !isRestartSwitchingOver(context.state, node.cluster));
  // An external server may be a replica in its own deployment, so it joins only as the recorded primary.
  const isJoining = role === "replica" && !isExternalNode(context.state, node);
  context.replaceNode({
    ...withDetails(withCurrentFailures(context, node, transition), transition),
    state: to,
    heldState: to === "unknown" ? node.heldState : to,
    cause,
    isConclusive,
    sinceMs: hasChanged ? context.atMs : node.sinceMs,
    cutIndex: context.index,
    role,
    ...(isJoining && allows(context.state, "bootstrap") ? { hasJoined: true } : {}),
    standby,
    zone,
    ...(ip === undefined ? {} : { ip }),
    damping: isUnplanned ? dampingAfter(node.damping, heldStateOf(node), to, context.atMs) : node.damping,
  });
  const { cluster, addr } = node;
  // A return from `unknown` to the last known state fires no trigger.
  const firesTriggers = isUnplanned && heldStateOf(node) !== to;
  if (firesTriggers) context.transitions.push({ cluster, addr, from, to, cause });
  context.emit({
    type: "state",
    cluster,
    addr,
    message: describeTransition(node, { ...transition, standby }, role),
    data: { from, to, cause, isConclusive, ...(role === null ? {} : { role }) },
  });
}

function describeTransition(node: NodeRecord, transition: Transition, role: NodeRecord["role"]): string {
  const { from, to, cause, isConclusive, standby = "" } = transition;
  const reason = standby === "" || to !== "healthy" ? formatCause(cause) : standby;
  const isStandbyReplica = standby !== "" && role === "replica" && to === "healthy";
  const detail = isStandbyReplica ? ", on standby" : reason === "" ? "" : `: ${reason}`;
  if (from !== to) return `${from} → ${to}${isStandbyReplica ? " replica" : ""}${detail}`;
  if (node.isConclusive !== isConclusive)
    return `${to}, now ${isConclusive ? "conclusive" : "inconclusive"}${detail}`;
  const { ip = node.ip } = transition;
  if (ip !== undefined && ip !== node.ip) return `${to}, now resolves to ${ip}`;
  if (role === null && node.role !== null) return `${to}, now without a role${detail}`;
  if (transition.symptom === "foreign") return `${to}: ${formatCause(cause)}`;
  return role === null ? `${to}${detail}` : `${to}, now ${role}${detail}`;
}

type RotateCommand = { readonly type: "rotate"; readonly clusters: readonly string[] };

/** Recomputes the rotation and the incidents of clusters for which a delay has expired. */
export function reevaluateClusters(context: ApplyContext, { clusters }: RotateCommand): CommandResult {
  for (const cluster of clusters) context.touch(cluster);
  return ACCEPTED;
}
