import { formatCause } from "../../../common/display/cause-text.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Transition } from "../../../common/model/decision.js";
import { counted } from "../../../common/text/plural.js";
import { keepLast, MAX_DECISIONS, MAX_DECISIONS_PER_NODE } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { dampingAfter } from "./damping.js";
import { allows } from "../features.js";
import type { CommandResult, NodeRecord } from "../model.js";
import { heldStateOf } from "../state.js";

type CutCommand = {
  readonly type: "cut";
  readonly transitions: readonly Transition[];
  /** The term in which the votes were counted. The command is rejected in any other term. */
  readonly term?: number;
};

/**
 * Applies the transitions that still fit: those whose node is the one that was judged (its epoch) and in
 * the state it was judged in. The others were overtaken and are left out of the record.
 */
export function applyCut(context: ApplyContext, command: CutCommand): CommandResult {
  const { index, term, atMs } = context;
  if (command.term !== undefined && command.term !== term) {
    return refused(
      "CONFLICT",
      `The decision is outdated: it was made in term ${command.term}, and the current term is ${term}`,
    );
  }
  const applied: Transition[] = [];
  for (const transition of command.transitions) {
    const node = context.state.nodes.get(nodeKey(transition.node));
    if (node === undefined || !fits(node, transition)) continue;
    applied.push(transition);
    change(context, node, transition);
  }
  if (applied.length === 0) {
    const count = command.transitions.length;
    const message = `The decision is outdated (${counted(count, "state change")}): its nodes have changed or were removed`;
    return refused("CONFLICT", message);
  }
  context.state.cuts.push({ index, term, atMs, transitions: applied });
  keepLast(context.state.cuts, MAX_DECISIONS);
  return ACCEPTED;
}

/** Drops the transitions that `explain` shows no more: those of nodes that are gone, and all but the newest of the others. */
export function forgetEvidence({ state }: ApplyContext): void {
  if (!allows(state, "forgottenEvidence")) return;
  const counts = new Map<NodeRecord, number>();
  const isShown = (transition: Transition): boolean => {
    const node = state.nodes.get(nodeKey(transition.node));
    if (node?.epoch !== transition.epoch) return false;
    const newer = counts.get(node) ?? 0;
    counts.set(node, newer + 1);
    return newer < MAX_DECISIONS_PER_NODE;
  };
  const newestFirst = state.cuts.toReversed().flatMap((cut) => {
    const transitions = cut.transitions.filter(isShown);
    if (transitions.length === cut.transitions.length) return cut;
    return transitions.length === 0 ? [] : { ...cut, transitions };
  });
  state.cuts = newestFirst.reverse();
}

function fits(node: NodeRecord, transition: Transition): boolean {
  if (node.epoch !== transition.epoch || node.state !== transition.from) return false;
  // A death that has become certain is a change too, as is another role or place; merely saying the same again is not.
  const { role = node.role, standby = node.standby, ip = node.ip } = transition;
  return (
    transition.from !== transition.to ||
    node.isConclusive !== transition.isConclusive ||
    node.role !== role ||
    node.standby !== standby ||
    node.ip !== ip
  );
}

function change(context: ApplyContext, node: NodeRecord, transition: Transition): void {
  const { from, to, cause, isConclusive } = transition;
  const { role = node.role, standby = node.standby, zone = node.zone, ip = node.ip } = transition;
  const hasMoved = from !== to;
  context.replaceNode({
    ...node,
    state: to,
    heldState: to === "unknown" ? node.heldState : to,
    cause,
    isConclusive,
    sinceMs: hasMoved ? context.atMs : node.sinceMs,
    cutIndex: context.index,
    role,
    ...(role === "replica" && allows(context.state, "formation") ? { hasJoined: true } : {}),
    standby,
    zone,
    ...(ip === undefined ? {} : { ip }),
    damping: hasMoved ? dampingAfter(node.damping, heldStateOf(node), to, context.atMs) : node.damping,
  });
  const { cluster, addr } = node;
  // Knowing again what was held all along is no change to act on.
  const isNews = hasMoved && heldStateOf(node) !== to;
  if (isNews) context.transitions.push({ cluster, addr, from, to, cause });
  context.emit({
    type: "state",
    cluster,
    addr,
    message: changeWords(node, { ...transition, standby }, role),
    data: { from, to, cause, isConclusive, ...(role === null ? {} : { role }) },
  });
}

function changeWords(node: NodeRecord, transition: Transition, role: NodeRecord["role"]): string {
  const { from, to, cause, isConclusive, standby = "" } = transition;
  const why = standby === "" ? formatCause(cause) : standby;
  const isStandbyReplica = standby !== "" && role === "replica" && to === "healthy";
  const words = isStandbyReplica ? ", on standby" : why === "" ? "" : `: ${why}`;
  if (from !== to) return `${from} → ${to}${isStandbyReplica ? " replica" : ""}${words}`;
  if (node.isConclusive !== isConclusive)
    return `${to}, now ${isConclusive ? "conclusive" : "inconclusive"}${words}`;
  const { ip = node.ip } = transition;
  if (ip !== undefined && ip !== node.ip) return `${to}, now resolves to ${ip}`;
  return role === null ? `${to}${words}` : `${to}, now ${role}${words}`;
}

type RotateCommand = { readonly type: "rotate"; readonly clusters: readonly string[] };

/** Evaluates clusters again after a delay has expired that held nodes in or out of rotation, or held back an incident. */
export function rotate(context: ApplyContext, { clusters }: RotateCommand): CommandResult {
  for (const cluster of clusters) context.touch(cluster);
  return ACCEPTED;
}
