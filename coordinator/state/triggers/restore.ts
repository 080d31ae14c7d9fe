/** Commands for after a restore or quorum recovery, when triggers and receivers have seen changes that the log has lost. */
import { ACCEPTED } from "../context.js";
import type { ApplyContext } from "../context.js";
import type { CommandResult } from "../model.js";
import { clusterNodes, isAssessed } from "../state.js";
import { createRuns } from "./create-runs.js";
import type { SentAlert } from "./model.js";
import { failRun } from "./runs.js";
import { sentAlertKey } from "./sent-alerts.js";

/** Runs every trigger that keeps a list of nodes. */
export function noteRestore(
  context: ApplyContext,
  _command: { readonly type: "noteRestore" },
): CommandResult {
  const { state, term } = context;
  // An agent that has executed a later run ignores the order for this one, which would block its successors.
  for (const run of [...state.runs.open.values()])
    if (run.outcome === "started" && run.host?.kind === "agent" && run.startTerm !== term)
      failRun(context, run, "The outcome is unknown: an earlier state of the coordinators was restored");
  for (const cluster of Object.keys(state.config.value.clusters).sort()) {
    const nodes = clusterNodes(state, cluster);
    if (nodes.length > 0 && !nodes.some(isAssessed)) continue;
    createRuns(context, [
      { type: "active", cluster },
      { type: "nodes", cluster },
    ]);
  }
  return ACCEPTED;
}

type AdoptAlertCommand = { readonly type: "adoptAlert"; readonly alert: SentAlert };

/** Takes over an alert that was open before the restore, so that it is resolved when its cause ends. */
export function adoptAlert({ state }: ApplyContext, { alert }: AdoptAlertCommand): CommandResult {
  state.sentAlerts.set(sentAlertKey(alert), alert);
  return ACCEPTED;
}
