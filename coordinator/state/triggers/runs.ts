/** Commands that start and finish trigger runs, and the cleanup of old runs. */
import type { RecipientResult } from "../../../common/model/recipient.js";
import {
  MAX_FINISHED_RUNS_PER_CLUSTER,
  MAX_FINISHED_RUNS_SIZE_PER_CLUSTER,
  MAX_OUTPUT_TAIL,
  REMOVED_CLUSTER_RUNS_TTL_MS,
} from "../bounds.js";
import { ACCEPTED, refused } from "../context.js";
import type { ApplyContext } from "../context.js";
import { allows } from "../features.js";
import type { CommandResult, RunRecord } from "../model.js";
import { catchUpAfterFailure, catchUpAfterLateEnd } from "./catch-up.js";
import type { CatchUpPlan } from "./model.js";
import { triggerOf } from "./run-config.js";
import { runHostName } from "./run-records.js";
import { forgetResolvedAlerts, recordPages, recordSentAlerts } from "./sent-alerts.js";
import { clusterConfig } from "../state.js";

type StartRunCommand = {
  readonly type: "startRun";
  readonly runId: string;
  /** The run's commands end within this many milliseconds, even if the process that started them dies. */
  readonly limitMs?: number;
};

/** Claims a run. If several coordinators try to start the same attempt, only one is accepted. */
export function startRun(context: ApplyContext, { runId, limitMs }: StartRunCommand): CommandResult {
  const run = context.state.runs.get(runId);
  if (run === undefined) return unknownRun(runId);
  if (run.outcome !== "pending")
    return refused("CONFLICT", `Cannot start run ${runId}: its outcome is "${run.outcome}", not "pending"`);
  const converges = allows(context.state, "convergentTriggers");
  if (converges) recordSentAlerts(context.state, run);
  context.state.runs.set(runId, {
    ...run,
    outcome: "started",
    startedAtMs: context.atMs,
    attempts: run.attempts + 1,
    startedBy: context.by,
    ...(converges ? { startTerm: context.term } : {}),
    ...(run.host === undefined ? {} : { startIndex: context.index }),
    ...(limitMs === undefined ? {} : { limitMs }),
  });
  return ACCEPTED;
}

type FinishRunCommand = {
  readonly type: "finishRun";
  readonly runId: string;
  /** Reject the command if another attempt has started since. */
  readonly attempt?: number;
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly outputTail: string;
  readonly error: string;
  readonly isSuccess: boolean;
  /** When to retry, in Unix milliseconds. Null if this was the last attempt. */
  readonly retryAtMs: number | null;
  /** The mail recipients that the next attempt skips. If absent, the stored value is kept. */
  readonly recipients?: readonly RecipientResult[];
  /** The position of the action that failed, if known. */
  readonly position?: number;
  /** The leader gives the attempt up, because its coordinator is absent. */
  readonly isLost?: true;
  /** Follow this last attempt with a catch-up run. */
  readonly catchUp?: CatchUpPlan;
};

export function finishRun(context: ApplyContext, command: FinishRunCommand): CommandResult {
  const run = context.state.runs.get(command.runId);
  if (run === undefined) return unknownRun(command.runId);
  const { lostAttempt, ...reported } = run;
  if (lostAttempt !== undefined && lostAttempt === command.attempt && command.isLost !== true) {
    context.state.runs.set(run.id, reported);
    catchUpAfterLateEnd(context, run);
    return ACCEPTED;
  }
  if (run.outcome !== "started") {
    return refused("CONFLICT", `Cannot finish run ${run.id}: its outcome is "${run.outcome}", not "started"`);
  }
  const { exitCode, signal, error, isSuccess, retryAtMs, attempt } = command;
  if (attempt !== undefined && attempt !== run.attempts) {
    const message = `Cannot finish attempt ${attempt} of run ${run.id}: attempt ${run.attempts} is in progress`;
    return refused("CONFLICT", message);
  }
  const converges = allows(context.state, "convergentTriggers");
  const finished: RunRecord = {
    ...run,
    ...(converges && command.isLost === true ? { lostAttempt: run.attempts } : {}),
    outcome: isSuccess ? "succeeded" : retryAtMs === null ? "failed" : "pending",
    notBeforeMs: isSuccess ? run.notBeforeMs : (retryAtMs ?? run.notBeforeMs),
    finishedAtMs: context.atMs,
    exitCode,
    signal,
    outputTail: command.outputTail.slice(-MAX_OUTPUT_TAIL),
    error,
  };
  const { recipients, catchUp, position = Infinity } = command;
  if (converges) recordPages(context.state, run, position);
  const progress = recipients !== undefined && allows(context.state, "mailRelays") ? { recipients } : {};
  if (finished.outcome === "pending") context.state.runs.set(run.id, { ...finished, ...progress });
  else {
    if (converges && catchUp !== undefined) catchUpAfterFailure(context, finished, catchUp);
    else forgetResolvedAlerts(context.state, run, position + 1);
    closeRun(context, finished);
  }
  return ACCEPTED;
}

/** Fails the pending runs of triggers that were removed from the configuration, as they would never start. */
export function cancelOrphanedRuns(context: ApplyContext): void {
  for (const run of [...context.state.runs.open.values()]) {
    if (run.outcome !== "pending" || triggerOf(context, run) !== undefined) continue;
    failRun(context, run, "The trigger was removed from the configuration");
  }
}

export function failRun(context: ApplyContext, run: RunRecord, error: string): void {
  closeRun(context, { ...run, outcome: "failed", finishedAtMs: context.atMs, error });
}

function closeRun(context: ApplyContext, { recipients: _settled, ...run }: RunRecord): void {
  const { id, cluster, trigger, outcome, exitCode, signal, attempts, error } = run;
  const host = run.host === undefined ? null : runHostName(run.host);
  context.state.runs.set(id, allows(context.state, "boundedRuns") ? withoutAddrs(run) : run);
  const maxSize = allows(context.state, "runAndTokenEviction")
    ? MAX_FINISHED_RUNS_SIZE_PER_CLUSTER
    : Infinity;
  context.state.runs.dropOldest(cluster, MAX_FINISHED_RUNS_PER_CLUSTER, maxSize);
  // A lasting fault keeps only its first and its latest run, so that it does not evict other runs and events.
  const before = context.state.runs.get(run.catchUp?.after ?? "");
  if (outcome === "failed" && before?.error === error) {
    if (before.catchUp !== undefined && before.lostAttempt === undefined)
      context.state.runs.delete(before.id);
    return;
  }
  context.emit({
    type: "run.finished",
    cluster,
    message: `Trigger "${trigger}" ${outcome}${host === null ? "" : ` on ${host}`}${error === "" ? "" : `: ${error}`}`,
    data: { run: id, trigger, outcome, exitCode, signal, attempts, ...(host === null ? {} : { host }) },
  });
}

/** A finished run does not need its address lists, which can have thousands of entries. */
function withoutAddrs(run: RunRecord): RunRecord {
  return { ...run, event: { ...run.event, activeAddrs: [], allAddrs: [] } };
}

/** Prunes the old finished runs of clusters that were removed from the configuration. */
export function pruneRunsOfRemovedClusters({ state, atMs }: ApplyContext): void {
  if (!allows(state, "boundedRuns")) return;
  for (const { id, cluster, finishedAtMs, outcome } of state.runs.values()) {
    const isFinished = outcome === "succeeded" || outcome === "failed";
    const isOld = finishedAtMs !== null && finishedAtMs + REMOVED_CLUSTER_RUNS_TTL_MS <= atMs;
    if (isFinished && isOld && clusterConfig(state, cluster) === undefined) state.runs.delete(id);
  }
}

function unknownRun(runId: string): CommandResult {
  return refused("NOT_FOUND", `Run "${runId}" not found: it never existed, or is too old to be kept`);
}
