/** The command with which the leader advances a rolling restart. modules/restart/plan.ts chooses the steps. */
import { MAX_RESTART_OUTPUT_TAIL } from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult } from "../model.js";
import type { RestartNode, RestartRecord, RestartStep } from "./model.js";
import { endRestartIfIdle, setRestartPhase, setRestartStatus } from "./records.js";
import { isBeingRestarted, restartedNode, skipReason, unavailabilityRisk } from "./rules.js";

type StepRestartCommand = {
  readonly type: "stepRestart";
  readonly id: string;
  /** The node's position in the restart, and its `index` when the step was planned. */
  readonly at: number;
  readonly ifIndex: number;
  readonly step: RestartStep;
};

export function stepRestart(
  context: ApplyContext,
  { id, at, ifIndex, step }: StepRestartCommand,
): CommandResult {
  const restart = context.state.restarts.get(id);
  const entry = restart?.nodes[at];
  if (
    restart?.endedAtMs !== null ||
    entry?.index !== ifIndex ||
    !isStillAllowed(context, restart, entry, step)
  )
    return refused("CONFLICT", `The step "${step.kind}" of rolling restart ${id} is outdated`);
  endRestartIfIdle(context, applyStep(context, restart, { at, entry }, step));
  return ACCEPTED;
}

/** A node may have failed, or an operator may have intervened, since the leader planned the step. */
function isStillAllowed(
  { state }: ApplyContext,
  restart: RestartRecord,
  entry: RestartNode,
  step: RestartStep,
): boolean {
  if (step.kind === "stop") return restart.status === "running" || restart.status === "paused";
  if (step.kind === "finish" && step.ifHealthy === true)
    return restartedNode(state, restart, entry)?.state === "healthy";
  if (step.kind !== "drain" && step.kind !== "run") return true;
  const hasTurn =
    step.kind === "run"
      ? entry.phase === "draining"
      : entry.phase === "pending" &&
        restart.status === "running" &&
        restart.nodes.filter(isBeingRestarted).length < restart.parallel;
  const node = restartedNode(state, restart, entry);
  if (!hasTurn || node === undefined || skipReason(state, node, entry.agent) !== null) return false;
  const isSpare = entry.spare !== undefined || node.overlay?.kind === "spare";
  return unavailabilityRisk(state, restart, node, isSpare) === null;
}

function applyStep(
  context: ApplyContext,
  restart: RestartRecord,
  { at, entry }: { readonly at: number; readonly entry: RestartNode },
  step: RestartStep,
): RestartRecord {
  switch (step.kind) {
    case "drain":
      return setRestartPhase(context, restart, at, { phase: "draining", agent: step.agent, note: "" });
    case "run": {
      const taken = new Set(restart.nodes.map(({ run }) => run?.slot));
      let slot = 0;
      while (taken.has(slot)) slot++;
      const run = { slot, attributes: restartedNode(context.state, restart, entry)?.attributes ?? {} };
      return setRestartPhase(context, restart, at, { phase: "restarting", note: step.note, run });
    }
    case "ran": {
      const outcome = { error: step.error, outputTail: step.outputTail.slice(-MAX_RESTART_OUTPUT_TAIL) };
      return setRestartPhase(context, restart, at, { phase: "recovering", outcome });
    }
    case "finish":
      return setRestartPhase(context, restart, at, { phase: "done" });
    case "requeue":
      return setRestartPhase(context, restart, at, { phase: "pending" });
    case "skip":
      return setRestartPhase(context, restart, at, { phase: "skipped", note: step.note });
    case "fail": {
      const outcome = entry.outcome === undefined ? {} : { outcome: entry.outcome };
      const failed = setRestartPhase(context, restart, at, { phase: "failed", note: step.note, ...outcome });
      if (restart.status === "stopped" || restart.status === "cancelling") return failed;
      return setRestartStatus(context, failed, "stopped", `${entry.addr} failed: ${step.note}`);
    }
    case "stop":
      return setRestartStatus(context, restart, "stopped", `${entry.addr} cannot be restarted: ${step.note}`);
  }
}
