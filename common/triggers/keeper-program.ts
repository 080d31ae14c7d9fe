/**
 * The trigger keeper, parent of all trigger commands. It is a separate process, so that timeouts, output and exit codes
 * survive when the daemon (coordinator or agent) is killed. It then finishes the runs in flight, writes each outcome to
 * the run's note for the next daemon, and exits.
 */
import { statfsSync } from "node:fs";
import { systemClock } from "../async/clock.js";
import { identifyProcess } from "../process/processes.js";
import { afterPendingInput } from "../async/deadline.js";
import { messageOf, tryOr } from "../errors.js";
import type { FromKeeper, KeeperRun, ToKeeper } from "./keeper-messages.js";
import { KEEPER_SLACK_MS } from "./keeper.js";
import { runAction } from "./run-action.js";
import { appendRunNote, claimOrder } from "./run-notes.js";
import type { RunNote } from "./run-notes.js";
import { EMPTY_OUTCOME, notStartedOutcome } from "./actions/action.js";
import type { ActionOutcome } from "./actions/action.js";

const WITHDRAWN = notStartedOutcome("The run was not started: its record on disk was removed");
/** The part of the run's time limit that is reserved for the IPC message and for killing its commands. */
const LIMIT_MARGIN_MS = (2 / 3) * KEEPER_SLACK_MS;
const inFlight = new Map<string, AbortController>();

process.on("message", (message: ToKeeper) => {
  if (message.kind === "stop") inFlight.get(message.path)?.abort();
  else void executeRun(message.run);
});
for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) {
  process.on(signal, () => {
    // A service manager signals every process of the service. A connected daemon stops its runs itself.
    if (!process.connected) for (const run of inFlight.values()) run.abort();
  });
}

async function executeRun(run: KeeperRun): Promise<void> {
  const abort = new AbortController();
  inFlight.set(run.path, abort);
  const outcome =
    run.isUnrecorded === true || claimOrder(run.path) ? await runWithinLimit(run, abort) : WITHDRAWN;
  if (outcome !== WITHDRAWN) tryAppendNote(run.path, { ...run.note, outcome });
  inFlight.delete(run.path);
  const message: FromKeeper = { kind: "ended", path: run.path, outcome };
  // If the daemon is gone, its successor reads the note.
  if (process.connected) process.send?.(message, undefined, undefined, () => undefined);
}

/** Aborts the run at its limit, after which coordinators consider it ended. A stall does not extend the limit. */
async function runWithinLimit(run: KeeperRun, abort: AbortController): Promise<ActionOutcome> {
  let isOverLimit = false;
  const cancel = systemClock.after(run.note.limitMs - LIMIT_MARGIN_MS, () =>
    afterPendingInput(() => {
      isOverLimit = !abort.signal.aborted;
      abort.abort();
    }),
  );
  const outcome = blameFullDisk(await runActions(run, abort.signal).finally(cancel), run.path);
  const error = "The run was stopped: it exceeded the combined timeouts of its actions";
  return isOverLimit && !outcome.isSuccess ? { ...outcome, error } : outcome;
}

/** Runs the actions until one fails. After a partial failure the rest still run, but it is the run's result. */
async function runActions(
  { path, note: baseNote, actions, input, ...run }: KeeperRun,
  signal: AbortSignal,
): Promise<ActionOutcome> {
  let result: ActionOutcome = EMPTY_OUTCOME;
  let { recipients } = run;
  try {
    for (const [position, { action, env }] of actions.entries()) {
      const onStarted = (pid: number): void =>
        tryAppendNote(path, { ...baseNote, group: identifyProcess(pid) });
      const context = { env, key: `${run.key}_${position}`, input, recipients, signal, onStarted };
      const outcome = await runAction(action, { ...context, clock: systemClock });
      recipients = outcome.recipients ?? recipients;
      if (result.isSuccess || !outcome.isSuccess) result = outcome;
      if (!result.isSuccess) result = { ...result, position };
      if (position > 0 && result.isNotStarted === true) result = { ...result, isNotStarted: false };
      if (!outcome.isSuccess && outcome.isPartial !== true) break;
    }
  } catch (thrown) {
    result = { ...result, isSuccess: false, error: messageOf(thrown) };
  }
  return recipients === undefined ? result : { ...result, recipients };
}

/** A command that fails while the disk fills up counts as interrupted, and so has no exit code of its own. */
function blameFullDisk(outcome: ActionOutcome, path: string): ActionOutcome {
  if (outcome.isSuccess || outcome.exitCode === null) return outcome;
  const isFull = tryOr(() => statfsSync(path).bavail === 0, false);
  return isFull ? { ...outcome, exitCode: null, error: `${outcome.error}; the disk is full` } : outcome;
}

function tryAppendNote(path: string, content: RunNote): void {
  try {
    appendRunNote(path, content);
  } catch {
    // The disk may be full. The daemon still gets the outcome over IPC.
  }
}
