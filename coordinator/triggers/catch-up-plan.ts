/** Decides whether a run that has failed for good is followed by a catch-up run. Pure. */
import { backoffMs } from "../../common/async/backoff.js";
import type { ActionConfig } from "../../common/config/schema/triggers/action.js";
import { DAY_MS } from "../../common/text/duration.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import { isMessageAction } from "../state/triggers/run-config.js";
import type { RunRecord } from "../state/model.js";
import type { CatchUpPlan } from "../state/triggers/model.js";
import { eventSubject, isRepeatable, isResolution } from "../state/triggers/subject.js";

const BACKOFF = { firstMs: 1_000, factor: 1.5, maxMs: 60_000 };
/** A command may cause its own interruption, for example by hanging or by rebooting its host. */
const INTERRUPTIONS_MAX = 5;
/** Bounds the backlog of a receiver that never returns. */
const RESOLUTION_MAX_MS = 7 * DAY_MS;

type RunFailure = {
  readonly outcome: ActionOutcome;
  /** Empty for a run on an agent. */
  readonly actions: readonly ActionConfig[];
  /** The run's coordinator lost the leadership meanwhile, so a partition may have made the command fail. */
  readonly isDeposed: boolean;
  readonly nowMs: number;
};

export function planCatchUp(
  { event, catchUp }: RunRecord,
  { outcome, actions, isDeposed, nowMs }: RunFailure,
): CatchUpPlan | null {
  const { position = Infinity, exitCode, retryAfterMs, isNotStarted, isPartial } = outcome;
  if (eventSubject(event) === null || retryAfterMs === null || isPartial === true) return null;
  if (isResolution(event) && nowMs - event.atMs > RESOLUTION_MAX_MS) return null;
  const sentOnlyMessages = actions.length > 0 && actions.slice(0, position + 1).every(isMessageAction);
  const mayHaveRunCommand = isNotStarted !== true && !sentOnlyMessages;
  const interruptions = (catchUp?.interruptions ?? 0) + Number(mayHaveRunCommand);
  if (mayHaveRunCommand) {
    const failed = actions[position];
    const hasOwnResult = exitCode !== null || (failed !== undefined && isMessageAction(failed));
    if ((hasOwnResult && !isDeposed) || !isRepeatable(event) || interruptions > INTERRUPTIONS_MAX)
      return null;
  }
  const failures = (catchUp?.failures ?? 0) + 1;
  return { atMs: nowMs + Math.round(backoffMs(BACKOFF, failures)), failures, interruptions };
}
