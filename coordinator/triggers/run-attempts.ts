/** Looks up the actions of a run, and turns an attempt's outcome into a result or a retry. */
import { backoffMs } from "../../common/async/backoff.js";
import type { ActionConfig } from "../../common/config/schema/triggers/action.js";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import type { Replica } from "../replica/replica.js";
import type { Command } from "../state/commands.js";
import type { RunRecord } from "../state/model.js";

const RETRY_BACKOFF = { firstMs: 1_000, maxMs: 60_000 };
/** Caps the delay that a receiver can request, because later events of the trigger wait behind the retry. */
const RETRY_AFTER_MAX_MS = 3_600_000;

export function triggerOf(replica: Pick<Replica, "state">, run: RunRecord): TriggerConfig | undefined {
  return replica.state.config.value.clusters[run.cluster]?.triggers.find((each) => each.id === run.trigger);
}

/** The actions that a run executes on a coordinator. */
export function actionsOf(
  { action }: RunRecord,
  trigger: TriggerConfig | undefined,
): readonly ActionConfig[] {
  const actions = trigger?.actions ?? [];
  return action === undefined ? actions : actions.slice(action, action + 1);
}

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

/** Builds the command that records an attempt's outcome and schedules the retry, if any. */
export function finishCommandOf(
  run: RunRecord,
  trigger: TriggerConfig | undefined,
  outcome: ActionOutcome,
  nowMs: number,
): Extract<Command, { type: "finishRun" }> {
  const { isSuccess, exitCode, signal, outputTail, error, recipients } = outcome;
  const retryAtMs = retryTime(run, trigger, outcome, nowMs);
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
