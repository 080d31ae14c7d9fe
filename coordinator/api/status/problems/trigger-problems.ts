/** Trigger runs and Alertmanager resends that fail. */
import type { RunRecord } from "../../../state/model.js";
import { currentRuns } from "../../../state/triggers/host-runs.js";
import {
  runHostName,
  newestOfEachAction,
  openRuns,
  reportedRun,
} from "../../../state/triggers/run-records.js";
import { clusterConfig, quoteList } from "../../../state/state.js";
import { actionsOf, triggerOf } from "../../../state/triggers/run-config.js";
import type { ControlContext, Problem } from "../../context.js";
import { sinceField } from "../since-field.js";

/** Failed attempts before a run is reported. Fewer may be transient; waiting for the last takes 15 minutes. */
const REPORT_AFTER_ATTEMPTS = 3;

/** One problem per trigger whose latest run has failed or keeps failing, on any number of hosts. */
export function runProblems({ replica }: Pick<ControlContext, "replica">): Problem[] {
  const byTrigger = new Map<string, { readonly run: RunRecord; readonly hosts: string[] }>();
  const failed = currentRuns(replica.state)
    .flatMap((run) => newestOfEachAction(replica.state.runs, run))
    .map((run) => reportedRun(replica.state.runs, run))
    // The action may have been removed from its trigger.
    .filter((run) => run.action === undefined || actionsOf(run, triggerOf(replica, run)).length > 0)
    .filter(({ outcome }) => outcome === "failed");
  const failing = [...openRuns(replica.state.runs)].filter(
    ({ outcome, attempts }) =>
      (outcome === "pending" && attempts >= REPORT_AFTER_ATTEMPTS) ||
      (outcome === "started" && attempts > REPORT_AFTER_ATTEMPTS),
  );
  // The latest error comes first, because it is the current cause.
  for (const run of [
    ...failing,
    ...failed.sort((left, right) => (right.finishedAtMs ?? 0) - (left.finishedAtMs ?? 0)),
  ]) {
    // Runs outlive their trigger, and no later run could clear the failure of a removed one.
    if (!clusterConfig(replica.state, run.cluster)?.triggers.some(({ id }) => id === run.trigger)) continue;
    // The operator cannot repair a receiver that has left the configuration.
    if (run.receiver !== undefined) continue;
    const subject = `trigger ${run.cluster}/${run.trigger}`;
    const known = byTrigger.get(subject) ?? { run, hosts: [] };
    if (run.host !== undefined) known.hosts.push(runHostName(run.host));
    byTrigger.set(subject, known);
  }
  return [...byTrigger].map(([subject, { run, hosts }]) => ({
    severity: "warning",
    subject,
    message: [
      `Run ${run.id} ${run.outcome === "failed" ? "failed" : "keeps failing"}`,
      hosts.length === 0 ? "" : ` on ${quoteList(hosts)}`,
      run.error === "" ? "" : `: ${run.error}`,
    ].join(""),
    hint: runHint(run),
    ...sinceField(run.finishedAtMs),
  }));
}

function runHint({ cluster, trigger, outcome }: RunRecord): string {
  const next =
    outcome === "failed"
      ? `Fix the cause, then run its actions again: duckctl triggers run ${cluster} ${trigger}`
      : "Fix the cause; the run is retried automatically";
  return `See the output: duckctl triggers runs ${cluster} ${trigger} -o yaml. ${next}`;
}

export function resendProblems({ alerts }: ControlContext): Problem[] {
  return (alerts?.failures() ?? []).map(({ cluster, trigger, error, sinceMs }) => ({
    severity: "warning",
    subject: `trigger ${cluster}/${trigger}`,
    message: `Cannot resend alerts to Alertmanager: ${error}`,
    hint: `Start Alertmanager or correct its URL, then test it: duckctl triggers test ${cluster}/${trigger}`,
    consequence: "Alertmanager resolves an alert that it has not received for 5 minutes",
    ...sinceField(sinceMs),
  }));
}
