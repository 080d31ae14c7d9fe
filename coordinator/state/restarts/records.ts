/** Changes the record of a rolling restart, together with the nodes' overrides and the events. */
import type { NodeState, Overlay } from "../../../common/model/node.js";
import { counted } from "../../../common/text/plural.js";
import { MAX_FINISHED_RESTART_NODES, MAX_FINISHED_RESTARTS } from "../bounds.js";
import type { ApplyContext } from "../context.js";
import type { NodeRecord } from "../model.js";
import type { RestartNode, RestartRecord } from "./model.js";
import { setNodeOverlay } from "../nodes/nodes.js";
import { clusterNodes, heldStateOf } from "../state.js";
import { isBeingRestarted, restartedNode } from "./rules.js";

type PhaseChange = Pick<RestartNode, "phase"> &
  Partial<Pick<RestartNode, "note" | "agent" | "run" | "outcome">>;

/** Moves the node at position `at` to another phase. Returns the stored record. */
export function setRestartPhase(
  context: ApplyContext,
  restart: RestartRecord,
  at: number,
  change: PhaseChange,
): RestartRecord {
  const { state, atMs, index } = context;
  const before = restart.nodes[at];
  if (before === undefined) return restart;
  const { run: _run, outcome: _outcome, spare, stateBefore: _stateBefore, ...kept } = before;
  const node = restartedNode(state, restart, before);
  const moved: RestartNode = { ...kept, ...change, sinceMs: atMs, index };
  const savedSpare = node?.overlay?.kind === "spare" ? node.overlay : spare;
  const stateBefore = before.stateBefore ?? (node === undefined ? "unknown" : heldStateOf(node));
  const entry = isBeingRestarted(moved)
    ? { ...moved, stateBefore, ...(savedSpare === undefined ? {} : { spare: savedSpare }) }
    : moved;
  const changed = { ...restart, nodes: restart.nodes.with(at, entry) };
  state.restarts.set(restart.id, changed);
  const { addr, phase, note } = entry;
  const isExplained = note !== "" && (phase === "failed" || phase === "skipped" || phase === "restarting");
  context.emit({
    type: "restart.node",
    cluster: restart.cluster,
    addr,
    message: `Rolling restart: ${phase}${isExplained ? ` (${note})` : ""}`,
    data: { id: restart.id, phase },
  });
  if (node === undefined) return changed;
  if (isBeingRestarted(entry)) holdOutOfRotation(context, restart, entry, node);
  else if (node.overlay?.restart === restart.id) release(context, node, spare ?? null, stateBefore);
  return changed;
}

/** Sets the restart's override, unless an operator has set another one. */
export function holdOutOfRotation(
  context: ApplyContext,
  { id }: RestartRecord,
  { phase }: RestartNode,
  node: NodeRecord,
): void {
  if (node.overlay !== null && node.overlay.restart !== id && node.overlay.kind !== "spare") return;
  // A drained node still gets sticky sessions, which must not reach a process that is restarting.
  const kind = phase === "draining" ? "drain" : "maintenance";
  const reason = "rolling restart";
  setNodeOverlay(context, node, { kind, reason, untilMs: null, restart: id }, reason);
}

function release(context: ApplyContext, node: NodeRecord, overlay: Overlay | null, from: NodeState): void {
  setNodeOverlay(context, node, overlay, "");
  const { cluster, addr, cause } = node;
  const to = heldStateOf(node);
  // No `state` trigger fired while the downtime was planned, so a lasting failure or recovery is reported here.
  if (to !== from) context.transitions.push({ cluster, addr, from, to, cause });
}

/** Changes the status. Unless the restart may go on, nodes that are only draining return to rotation. */
export function setRestartStatus(
  context: ApplyContext,
  before: RestartRecord,
  status: RestartRecord["status"],
  problem = "",
): RestartRecord {
  const { state, atMs, by } = context;
  const { id, cluster, command } = before;
  const hasEnded = status === "completed" || status === "cancelled";
  let restart: RestartRecord = { ...before, status, problem, endedAtMs: hasEnded ? atMs : null };
  if (status !== "running" && status !== "paused")
    for (const [at, entry] of before.nodes.entries()) {
      if (entry.phase === "draining") restart = setRestartPhase(context, restart, at, { phase: "pending" });
      else if (hasEnded && isBeingRestarted(entry)) {
        const note = "the restart was cancelled before the node was healthy";
        restart = setRestartPhase(context, restart, at, { phase: "failed", note });
      }
    }
  state.restarts.set(id, restart);
  // Incidents that a switchover held back are evaluated again.
  context.touch(cluster);
  const done = restart.nodes.filter(({ phase }) => phase === "done").length;
  const progress = `${done} of ${counted(restart.nodes.length, "node")} restarted`;
  context.emit({
    type: "restart",
    cluster,
    message: `Rolling restart with command "${command}" is ${status} (${progress})${problem === "" ? "" : `: ${problem}`}`,
    data: { id, status, command, problem, by },
  });
  if (hasEnded) {
    // The former address of a node that moved keeps the override for as long as its agent declares it.
    for (const node of clusterNodes(state, cluster))
      if (node.overlay?.restart === id) setNodeOverlay(context, node, null, "");
    dropOldRestarts(context, id);
  }
  return restart;
}

/** Ends the restart if it has nothing left to do. */
export function endRestartIfIdle(context: ApplyContext, restart: RestartRecord): void {
  if (restart.endedAtMs !== null || restart.nodes.some(isBeingRestarted)) return;
  if (restart.status === "cancelling") setRestartStatus(context, restart, "cancelled", restart.problem);
  else if (restart.nodes.every(({ phase }) => phase === "done" || phase === "skipped"))
    setRestartStatus(context, restart, "completed");
}

function dropOldRestarts({ state }: ApplyContext, keptId: string): void {
  const finished = [...state.restarts.values()].filter(({ endedAtMs }) => endedAtMs !== null);
  let count = finished.length;
  let size = finished.reduce((sum, { nodes }) => sum + nodes.length, 0);
  for (const { id, nodes } of finished) {
    if (id === keptId || (count <= MAX_FINISHED_RESTARTS && size <= MAX_FINISHED_RESTART_NODES)) continue;
    state.restarts.delete(id);
    count--;
    size -= nodes.length;
  }
}
