/** Turns an attempt's outcome into a result, a retry or a catch-up run. */
import { backoffMs } from "../../common/async/backoff.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import type { Command } from "../state/commands.js";
import type { RunRecord } from "../state/model.js";
import { actionsOf } from "../state/triggers/run-config.js";
import { planCatchUp } from "./catch-up-plan.js";

const RETRY_BACKOFF = { firstMs: 1_000, maxMs: 60_000 };
/** Caps the delay that a receiver can request, because later events of the trigger wait behind the retry. */
const RETRY_AFTER_MAX_MS = 3_600_000;

/** Whether a run only has to retry some recipients of one mail. Newer mails to the other recipients do not wait for it. */
export function isPartlyDeliveredMail(run: RunRecord, trigger: TriggerConfig | undefined): boolean {
  return (
    run.recipients?.some(({ refusal }) => refusal === null) === true && actionsOf(run, trigger).length === 1
  );
}

export function runLogFields({ id, cluster, trigger }: RunRecord, outcome: ActionOutcome) {
  const { isSuccess, exitCode, error } = outcome;
  return { run: id, cluster, trigger, is_success: isSuccess, exit_code: exitCode, error };
}

/** Builds the command that records an attempt's outcome and schedules the retry or catch-up run, if any. */
export function finishCommandOf(
  run: RunRecord,
  trigger: TriggerConfig | undefined,
  outcome: ActionOutcome,
  nowMs: number,
  isDeposed = false,
): Extract<Command, { type: "finishRun" }> {
  const { isSuccess, exitCode, signal, outputTail, error, recipients, position } = outcome;
  const retryAtMs = retryTime(run, trigger, outcome, nowMs);
  const failure = { outcome, actions: actionsOf(run, trigger), isDeposed, nowMs };
  const plan = isSuccess || retryAtMs !== null ? null : planCatchUp(run, failure);
  const earliestMs = nowMs + Math.min(RETRY_AFTER_MAX_MS, outcome.retryAfterMs ?? 0);
  const { id: runId, attempts: attempt } = run;
  return {
    type: "finishRun",
    runId,
    attempt,
    isSuccess,
    exitCode,
    signal,
    outputTail,
    error,
    retryAtMs,
    ...(position === undefined ? {} : { position }),
    ...(plan === null ? {} : { catchUp: { ...plan, atMs: Math.max(plan.atMs, earliestMs) } }),
    ...(recipients === undefined || retryAtMs === null ? {} : { recipients }),
  };
}

/**
 * When the next attempt may start, or null if there is none. A retry repeats all actions, so every action that was
 * started must have retries left, not only the one that failed.
 */
function retryTime(
  run: RunRecord,
  trigger: TriggerConfig | undefined,
  { isSuccess, position = Infinity, retryAfterMs = 0 }: ActionOutcome,
  nowMs: number,
): number | null {
  const all = trigger?.runOn?.kind === "agents" ? trigger.runOn.commands : actionsOf(run, trigger);
  const started = all.slice(0, position + 1);
  if (isSuccess || retryAfterMs === null || started.length === 0) return null;
  if (run.attempts > Math.min(...started.map(({ retries }) => retries))) return null;
  const pauseMs = backoffMs(RETRY_BACKOFF, run.attempts);
  return nowMs + Math.max(pauseMs, Math.min(RETRY_AFTER_MAX_MS, retryAfterMs));
}
