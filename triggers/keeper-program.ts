/**
 * The parent of all trigger commands: a process of its own, so that they keep their time limits, their
 * output and their exit codes when the coordinator is killed. It then finishes what is under way, leaves
 * each outcome in a note for the next coordinator, and ends.
 */
import { systemClock } from "../common/async/clock.js";
import { identifyProcess } from "../common/process/processes.js";
import { afterPendingInput } from "../common/async/deadline.js";
import { messageOf } from "../common/errors.js";
import type { FromKeeper, KeptRun, ToKeeper } from "./keeper-messages.js";
import { SLACK_MS } from "./keeper.js";
import { runAction } from "./run-action.js";
import { addToRunNote, takeOrder } from "./run-notes.js";
import type { RunNote } from "./run-notes.js";
import { NOTHING_DONE } from "./actions/action.js";
import type { ActionOutcome } from "./actions/action.js";

const WITHDRAWN: ActionOutcome = {
  ...NOTHING_DONE,
  isSuccess: false,
  error: "The run was not started: its record on disk was removed",
};
/** The part of the limit that is kept for the time before the run arrives here, and for killing its commands. */
const LIMIT_MARGIN_MS = (2 / 3) * SLACK_MS;
const underWay = new Map<string, AbortController>();

process.on("message", (message: ToKeeper) => {
  if (message.kind === "stop") underWay.get(message.path)?.abort();
  else void keep(message.run);
});
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) {
  process.on(signal, () => {
    // A service manager signals every process of the service: while there is a coordinator, it decides.
    if (!process.connected) for (const run of underWay.values()) run.abort();
  });
}

async function keep(run: KeptRun): Promise<void> {
  const abort = new AbortController();
  underWay.set(run.path, abort);
  const outcome = takeOrder(run.path) ? await runWithinLimit(run, abort) : WITHDRAWN;
  if (outcome !== WITHDRAWN) note(run.path, { ...run.note, outcome });
  underWay.delete(run.path);
  const told: FromKeeper = { kind: "ended", path: run.path, outcome };
  // A coordinator that is gone finds the note.
  if (process.connected) process.send?.(told, undefined, undefined, () => undefined);
}

/**
 * Stalls extend the timeouts of actions, but not the limit of the run: when the limit has passed, other coordinators
 * take the run for ended.
 */
async function runWithinLimit(run: KeptRun, abort: AbortController): Promise<ActionOutcome> {
  let isOverLimit = false;
  const cancel = systemClock.after(run.note.limitMs - LIMIT_MARGIN_MS, () =>
    afterPendingInput(() => {
      isOverLimit = !abort.signal.aborted;
      abort.abort();
    }),
  );
  const outcome = await runActions(run, abort.signal).finally(cancel);
  const error = "The run was stopped: it exceeded the combined timeouts of its actions";
  return isOverLimit && !outcome.isSuccess ? { ...outcome, error } : outcome;
}

/** Stops at the first failure. A partial failure lets the following actions run, and is then the run's result. */
async function runActions(
  { path, note: about, actions, input, ...run }: KeptRun,
  signal: AbortSignal,
): Promise<ActionOutcome> {
  let result: ActionOutcome = NOTHING_DONE;
  let { recipients } = run;
  try {
    for (const [position, { action, env }] of actions.entries()) {
      const onStarted = (pid: number): void => note(path, { ...about, group: identifyProcess(pid) });
      const context = { env, key: `${run.key}_${position}`, input, recipients, signal, onStarted };
      const outcome = await runAction(action, { ...context, clock: systemClock });
      recipients = outcome.recipients ?? recipients;
      if (result.isSuccess || !outcome.isSuccess) result = outcome;
      if (!result.isSuccess) result = { ...result, position };
      if (!outcome.isSuccess && outcome.isPartial !== true) break;
    }
  } catch (thrown) {
    result = { ...result, isSuccess: false, error: messageOf(thrown) };
  }
  return recipients === undefined ? result : { ...result, recipients };
}

function note(path: string, content: RunNote): void {
  try {
    addToRunNote(path, content);
  } catch {
    // A full disk: the coordinator is told all the same.
  }
}
