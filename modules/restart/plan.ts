/** Decides the next step of one rolling restart. Pure. Start here: the rules are in order of priority. */
import { hasRoleCheck, managesRoles } from "../../common/config/cluster-types.js";
import { formatCause } from "../../common/display/cause-text.js";
import { formatDuration } from "../../common/text/duration.js";
import { andList } from "../../common/text/name-list.js";
import { counted } from "../../common/text/plural.js";
import { allows } from "../../coordinator/state/features.js";
import type { NodeRecord, StateView } from "../../coordinator/state/model.js";
import type { RestartNode, RestartRecord, RestartStep } from "../../coordinator/state/restarts/model.js";
import { acceptsTraffic } from "../../coordinator/state/nodes/traffic.js";
import {
  isBeingRestarted,
  minActiveShortfall,
  otherHealthyNodes,
  restartedNode,
  skipReason,
  unavailabilityRisk,
} from "../../coordinator/state/restarts/rules.js";
import { clusterConfig, heldStateOf, isActive } from "../../coordinator/state/state.js";
import type { RestartAction, RestartView } from "./view.js";

/** `reason` is shown beside the node's phase. It is empty if the phase says it all. */
type Wait = { readonly kind: "wait"; readonly reason: string };
type Next = RestartStep | Wait;

/** However short the health timeout is, agents and proxies need time to reconnect after a leader change. */
const BLOCKED_MIN_MS = 30_000;
const REMOVED: RestartStep = { kind: "skip", note: "it was removed from the cluster" };

export function planRestart(view: RestartView): RestartAction {
  const { restart } = view;
  const reasons = new Map<number, string>();
  // 1. Advance the nodes in progress, whatever the status.
  for (const [at, entry] of restart.nodes.entries()) {
    if (!isBeingRestarted(entry)) continue;
    const next = planNodeInProgress(view, entry);
    if (next.kind !== "wait") return { kind: "step", at, step: next };
    reasons.set(at, next.reason);
  }
  const hasFailure = restart.nodes.some(({ outcome }) => (outcome?.error ?? "") !== "");
  if (restart.status !== "running" || hasFailure || reasons.size >= restart.parallel)
    return { kind: "wait", reasons };
  // 2. Begin the next node.
  const turn = nextTurn(view);
  if (turn === undefined) return { kind: "wait", reasons };
  const { at, entry } = turn;
  const next = planPending(view, entry, reasons.size === 0);
  if (next.kind === "switchOver") return { kind: "switchOver", at };
  if (next.kind !== "wait") return { kind: "step", at, step: next };
  // 3. Stop if the next node is blocked for too long.
  if (reasons.size === 0 && view.idleMs >= blockedLimitMs(restart))
    return { kind: "step", at, step: { kind: "stop", note: next.reason } };
  return { kind: "wait", reasons: reasons.set(at, next.reason) };
}

function waitBecause(reason: string): Wait {
  return { kind: "wait", reason };
}

function blockedLimitMs({ healthTimeoutMs }: RestartRecord): number {
  return Math.max(healthTimeoutMs, BLOCKED_MIN_MS);
}

/** Lower goes first. Nodes that are skipped go late, because their override may be removed in the meantime. */
export function turnRank(node: NodeRecord | undefined, isPrimary: boolean, isSkipped: boolean): number {
  if (node === undefined || isSkipped) return 3;
  if (isPrimary) return 2;
  return node.state === "down" || node.state === "degraded" ? 0 : 1;
}

function nextTurn({ state, restart, replication }: RestartView) {
  const turns = restart.nodes.flatMap((entry, at) => {
    if (entry.phase !== "pending") return [];
    const node = restartedNode(state, restart, entry);
    const isSkipped = node !== undefined && skipReason(state, node, entry.agent) !== null;
    return { at, entry, rank: turnRank(node, entry.addr === replication?.primary, isSkipped) };
  });
  return turns.toSorted((left, right) => left.rank - right.rank)[0];
}

function planPending(view: RestartView, entry: RestartNode, isAlone: boolean): Next | { kind: "switchOver" } {
  const { state, restart, replication } = view;
  const node = restartedNode(state, restart, entry);
  if (node === undefined) return REMOVED;
  const skip = skipReason(state, node, entry.agent);
  if (skip !== null) return { kind: "skip", note: skip };
  const { agent, agentProblem } = view.observe(entry);
  const obstacle = agentProblem ?? relapse(view);
  if (obstacle !== null) return waitBecause(obstacle);
  if (replication?.primary !== node.addr) {
    const risk = riskOf(view, node, node.overlay?.kind === "spare");
    return risk === null ? { kind: "drain", agent } : waitBecause(risk);
  }
  const config = clusterConfig(state, restart.cluster);
  if (!managesRoles(config)) {
    const reason = hasRoleCheck(config)
      ? "another tool manages the roles"
      : `the cluster has failover: ${config?.failover ?? "off"}`;
    return { kind: "stop", note: `it is the primary, and ${reason}; promote a replica, then resume` };
  }
  if (!isAlone) return waitBecause("the replicas go first");
  const problem =
    minActiveShortfall(state, restart.cluster, otherHealthyNodes(state, node).length) ??
    lastUsableRisk(state, node) ??
    view.switchoverProblem;
  return problem === null ? { kind: "switchOver" } : waitBecause(problem);
}

/** A restarted node that is unhealthy again. The release may be at fault, so no further node gets it. */
function relapse(view: RestartView): string | null {
  for (const entry of view.restart.nodes) {
    const node = entry.phase === "done" ? restartedNode(view.state, view.restart, entry) : undefined;
    const problem = node?.overlay === null ? healthProblem(view, node) : null;
    if (problem !== null) return `${entry.addr} was restarted and ${problem}`;
  }
  return null;
}

function riskOf(
  { state, restart, replication }: RestartView,
  node: NodeRecord,
  isSpare: boolean,
): string | null {
  if (replication?.primary === null) return "the cluster has no working primary";
  if (replication?.primary === node.addr) return "it is the primary";
  const risk = unavailabilityRisk(state, restart, node, isSpare);
  if (risk !== null || isSpare) return risk;
  const isServing = heldStateOf(node) === "healthy" || (node.state !== "down" && isActive(node));
  return isServing ? lastUsableRisk(state, node) : null;
}

function lastUsableRisk(state: StateView, node: NodeRecord): string | null {
  const others = otherHealthyNodes(state, node);
  const isLast =
    acceptsTraffic(state, node) && others.length > 0 && !others.some((each) => acceptsTraffic(state, each));
  return isLast ? "all other healthy nodes have weight 0, or nginx's down or drain" : null;
}

function planNodeInProgress(view: RestartView, entry: RestartNode): Next {
  if (entry.phase === "draining") return planDraining(view, entry);
  return entry.phase === "restarting" ? planRestarting(view, entry) : planRecovering(view, entry);
}

function planDraining(view: RestartView, entry: RestartNode): Next {
  const { state, restart } = view;
  const node = restartedNode(state, restart, entry);
  const { drain, agentProblem } = view.observe(entry);
  if (node === undefined || drain === null) return REMOVED;
  const skip = skipReason(state, node, entry.agent);
  if (skip !== null) return { kind: "skip", note: skip };
  if (agentProblem !== null || riskOf(view, node, entry.spare !== undefined) !== null)
    return { kind: "requeue" };
  if (drain.unconfirmed.length > 0) {
    const note = `${andList(drain.unconfirmed)} may still send requests to it`;
    return drain.unconfirmedMs >= blockedLimitMs(restart) ? { kind: "stop", note } : waitBecause(note);
  }
  if (drain.isCached === true && restart.drainTimeoutMs > 0)
    return waitBecause("discovery clients may still send requests to it");
  if (drain.isSettled && drain.isCounted && drain.connections === 0) return { kind: "run", note: "" };
  const open = drain.connections === 0 ? "" : `${counted(drain.connections, "connection")} open`;
  if (!drain.isSettled || drain.confirmedMs < restart.drainTimeoutMs) return waitBecause(open);
  return { kind: "run", note: open === "" ? "" : `${open} after ${formatDuration(restart.drainTimeoutMs)}` };
}

/** The agent enforces the command's timeout. */
function planRestarting({ restart, observe }: RestartView, entry: RestartNode): Next {
  const { outcome, agentAbsentMs } = observe(entry);
  if (outcome !== null) return { kind: "ran", ...outcome };
  if (agentAbsentMs === 0) return waitBecause(entry.note);
  const absence = `agent "${entry.agent}" is disconnected`;
  if (agentAbsentMs < blockedLimitMs(restart)) return waitBecause(absence);
  return { kind: "fail", note: `${absence}, so the result of the command is unknown` };
}

function planRecovering(view: RestartView, entry: RestartNode): Next {
  const { state, restart } = view;
  const node = restartedNode(state, restart, entry);
  const { hasFreshPasses, elapsedMs } = view.observe(entry);
  const isOverdue = elapsedMs >= restart.healthTimeoutMs;
  const error = entry.outcome?.error ?? "";
  if (error !== "") {
    // The override stays until the checks show what the command left behind. A dead node must get no traffic.
    const isKnown = node?.state !== "healthy" || hasFreshPasses;
    return isKnown || isOverdue ? { kind: "fail", note: error } : waitBecause(error);
  }
  if (node === undefined && !entry.isDeclared) return REMOVED;
  const problem =
    node === undefined
      ? `is not declared by agent "${entry.agent}"`
      : (healthProblem(view, node) ?? (hasFreshPasses ? null : "has not passed enough health checks"));
  if (problem === null) return { kind: "finish", ifHealthy: allows(state, "verifiedRestartFinish") };
  if (!isOverdue) return waitBecause(`it ${problem}`);
  return {
    kind: "fail",
    note: `${formatDuration(restart.healthTimeoutMs)} after the command, it ${problem}`,
  };
}

/** A phrase that follows the node's name. Null if the node is healthy and, as a replica, in sync. */
function healthProblem({ replication }: RestartView, { addr, state, cause }: NodeRecord): string | null {
  if (state !== "healthy") return `is ${state}${cause === "" ? "" : `: ${formatCause(cause)}`}`;
  if (replication === null || replication.primary === addr || replication.inSync.includes(addr)) return null;
  return "is not in sync with the primary";
}
