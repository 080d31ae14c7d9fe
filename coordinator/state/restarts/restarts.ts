/** The commands with which an operator starts, pauses, resumes and cancels a rolling restart. */
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult } from "../model.js";
import type { RESTART_ACTIONS, StartRestartCommand } from "./model.js";
import { clusterConfig } from "../state.js";
import { endRestartIfIdle, setRestartPhase, setRestartStatus } from "./records.js";
import { unfinishedRestart, restartConflict, newRestart } from "./rules.js";

export function startRestart(context: ApplyContext, command: StartRestartCommand): CommandResult {
  const { cluster } = command.settings;
  if (clusterConfig(context.state, cluster) === undefined)
    return refused("NOT_FOUND", `Cannot restart cluster "${cluster}": it is not configured`);
  const conflict = restartConflict(context.state, cluster);
  if (conflict !== null) return refused("CONFLICT", conflict);
  endRestartIfIdle(context, setRestartStatus(context, newRestart(command, context), "running"));
  return ACCEPTED;
}

type ControlRestartCommand = {
  readonly type: "controlRestart";
  readonly cluster: string;
  readonly action: (typeof RESTART_ACTIONS)[number];
};

export function controlRestart(
  context: ApplyContext,
  { cluster, action }: ControlRestartCommand,
): CommandResult {
  let restart = unfinishedRestart(context.state, cluster);
  if (restart === undefined)
    return refused("CONFLICT", `Cannot ${action}: cluster "${cluster}" has no unfinished rolling restart`);
  const { status, problem } = restart;
  if (action === "cancel") {
    // A second cancellation does not wait for the nodes whose command has started.
    const isImmediate =
      status === "cancelling" ||
      !restart.nodes.some(({ phase }) => phase === "restarting" || phase === "recovering");
    setRestartStatus(context, restart, isImmediate ? "cancelled" : "cancelling", problem);
    return ACCEPTED;
  }
  const wanted = action === "pause" ? "paused" : "running";
  if (status === wanted) return ACCEPTED;
  if (status === "cancelling" || (status === "stopped" && action === "pause"))
    return refused(
      "CONFLICT",
      `Cannot ${action} the rolling restart of cluster "${cluster}": it is ${status}`,
    );
  for (const [at, { phase }] of restart.nodes.entries())
    if (phase === "failed") restart = setRestartPhase(context, restart, at, { phase: "pending", note: "" });
  setRestartStatus(context, restart, wanted);
  return ACCEPTED;
}
