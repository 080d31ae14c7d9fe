import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Replica } from "../replica/replica.js";
import type { RunRecord } from "../state/model.js";
import { actionsOf, triggerOf, isMessageAction } from "../state/triggers/run-config.js";
import { openRuns } from "../state/triggers/run-records.js";
import { environmentOf, eventJson } from "./environment.js";
import { runLimitMs, RunKeeper, KEEPER_SLACK_MS } from "../../common/triggers/keeper.js";
import type { PreparedRun } from "../../common/triggers/keeper.js";
import { admitRuns } from "./admission.js";
import type { RunCost } from "./admission.js";
import { nextRuns } from "./queue.js";
import type { RunOwnership } from "./queue.js";
import { finishCommandOf, isPartlyDeliveredMail, runLogFields } from "./run-attempts.js";
import { coordinatorOf } from "./run-owners.js";
import { failedOutcome } from "../../common/triggers/actions/action.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";

/** The delay before another attempt to commit a run's start or result. */
const RECORD_RETRY_MS = 500;
/** How long a stopping coordinator tries to commit results. It commits the rest after its restart. */
const RECORD_MAX_MS = 3_000;
const TRANSIENT_ERRORS: readonly ErrorCode[] = ["NOT_LEADER", "UNREACHABLE", "OVERLOADED", "DISK_FULL"];

const UNKNOWN_OUTCOME = failedOutcome(
  "The outcome is unknown: the coordinator that started the run stopped before it could record the result",
);
const LOST_OUTCOME = failedOutcome(
  "The outcome is unknown: the coordinator that started the run did not report a result in time",
);

/** Runs commands in processes that outlive the coordinator, and saves their outcomes. */
export type Keeper = Pick<
  RunKeeper,
  "prepare" | "run" | "inherited" | "isFailing" | "forget" | "keepOnly" | "close"
>;

export type TriggerRunnerOptions = {
  readonly replica: Replica;
  readonly isLeader: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The coordinator's own environment, for `inherit_env`. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** A one-sentence status summary as of a log index. If absent, `HEADLINE` is empty. */
  readonly headline?: (afterIndex: number) => string;
  /** Identifies this coordinator process. Runs are started under this name. */
  readonly owner: string;
  /** Who finishes a started run that is not executing here. The default, for a standalone coordinator, is "here". */
  readonly ownershipOf?: (run: RunRecord) => RunOwnership;
  /** The directory for the state files of runs in progress on this host. */
  readonly dir: string;
  /** Defaults to real processes on this host. */
  readonly keeper?: Keeper | undefined;
};

export type TriggerRunner = {
  /** Starts the runs that are due. Call it after becoming the leader, and when the configured clusters change. */
  readonly wake: () => void;
  /** Whether this host could not prepare the latest run of the current term, as on a full or read-only disk. */
  readonly isImpaired: () => boolean;
  /** Waits up to `graceMs` for running commands, then kills them and records their runs as failed. */
  readonly stop: (graceMs: number) => Promise<void>;
};

/** A run that this process is executing or recovering. */
type ActiveRun = { readonly settled: Promise<void>; readonly cost: RunCost; readonly sinceMs: number };

/**
 * Executes the runs assigned to this coordinator and, on the leader, those without a host. A run is committed as
 * started before its command begins and as finished after it ends, so no run is lost or executed twice. If the
 * coordinator crashes, the command continues under its keeper process. After the restart, the coordinator waits for it
 * and records its outcome, or that the outcome is unknown. Only then is the run retried, or followed by a catch-up run.
 */
export function startTriggerRunner(options: TriggerRunnerOptions): TriggerRunner {
  const { replica, clock, logger } = options;
  const executing = new Map<string, ActiveRun>();
  const keeper = options.keeper ?? new RunKeeper({ dir: options.dir, clock, logger });
  /** Kills running commands. */
  const kill = new AbortController();
  /** Aborts on shutdown. No further run starts, and the wait for commands of an earlier process ends. */
  const stopping = new AbortController();
  /** Stops retrying to commit results. */
  const stopCommitting = new AbortController();
  let cancelTimer: (() => void) | null = null;
  let preparedInTerm: number | null = null;

  const costOf = (run: RunRecord): RunCost =>
    triggerOf(replica, run)?.actions.every(isMessageAction) === true ? "request" : "command";

  const wake = (): void => {
    cancelTimer?.();
    cancelTimer = null;
    if (stopping.signal.aborted) return;
    const { ready, inherited, lost, nextAtMs } = nextRuns({
      runs: replica.state.runs,
      executing,
      nowMs: clock.wallMs(),
      isLeader: options.isLeader(),
      ownId: coordinatorOf(options.owner),
      ownershipOf: options.ownershipOf ?? (() => "here"),
      mayBeOvertaken: (run) => isPartlyDeliveredMail(run, triggerOf(replica, run)),
    });
    for (const run of inherited) track(run, () => recover(run));
    for (const run of lost) track(run, () => finish(run, LOST_OUTCOME));
    const admitted = admitRuns(ready, { inFlight: executing.values(), costOf, nowMs: clock.monotonicMs() });
    for (const run of admitted.runs) track(run, () => startRun(run));
    const untilNextRunMs = nextAtMs === null ? Infinity : nextAtMs - clock.wallMs();
    const wakeInMs = Math.min(untilNextRunMs, admitted.retryInMs ?? Infinity);
    if (wakeInMs < Infinity) cancelTimer = clock.after(Math.max(1, wakeInMs), wake);
  };

  const track = (run: RunRecord, work: () => Promise<void>): void => {
    const { id: runId } = run;
    // Deferred until the run is in `executing`. Otherwise it would look like a run interrupted by a crash.
    const settled = Promise.resolve()
      .then(work)
      .catch(async (thrown: unknown) => {
        logger.warn("trigger.run_not_recorded", { run: runId, error: messageOf(thrown) });
        // Avoids a busy loop on errors that persist, such as a full disk.
        await clock.sleep(RECORD_RETRY_MS, stopping.signal);
      })
      .finally(() => {
        executing.delete(runId);
        wake();
      });
    executing.set(runId, { settled, cost: costOf(run), sinceMs: clock.monotonicMs() });
  };

  const recover = async (run: RunRecord): Promise<void> => {
    const recovered = await keeper.inherited(run, stopping.signal);
    if (recovered.kind === "stillRunning") return;
    if (recovered.kind === "ended") await finish(run, recovered.outcome);
    // The coordinator crashed before the command began, or the response to `startRun` was late or lost.
    else if (recovered.kind === "notBegun" || run.startedBy === options.owner)
      await executeAndRecord(run, -Infinity);
    else await finish(run, UNKNOWN_OUTCOME);
  };

  const startRun = async (run: RunRecord): Promise<void> => {
    const limitMs = runLimitMs(actionsOf(run, triggerOf(replica, run)));
    await cleanedUp;
    const order = await keeper.prepare({ ...run, attempts: run.attempts + 1 }, limitMs);
    preparedInTerm = replica.state.term;
    const proposedAtMs = clock.monotonicMs();
    const { result } = await replica.propose({ type: "startRun", runId: run.id, limitMs }, options.owner);
    // Rejected if the run was already started, for example before a restart, or if its cluster was removed.
    if (result.isAccepted) await executeAndRecord(replica.state.runs.get(run.id) ?? run, proposedAtMs, order);
  };

  /** Executes a started run and records its result. `ownedAtMs`: when its ownership was last confirmed (monotonic). */
  const executeAndRecord = async (
    run: RunRecord,
    ownedAtMs: number,
    order: PreparedRun | null = null,
  ): Promise<void> => {
    // After a stall, the leader may have declared the run lost, so confirm ownership first.
    for (let atMs = ownedAtMs; clock.monotonicMs() - atMs > KEEPER_SLACK_MS / 2;) {
      atMs = clock.monotonicMs();
      await replica.readBarrier();
      if (!isCurrentAttempt(replica, run)) return;
    }
    const outcome = await runActions(run, order);
    logger.info("trigger.run_finished", runLogFields(run, outcome));
    await finish(run, outcome);
  };

  const runActions = async (run: RunRecord, order: PreparedRun | null): Promise<ActionOutcome> => {
    const trigger = triggerOf(replica, run);
    if (trigger === undefined)
      return failedOutcome(`Trigger "${run.trigger}" was removed from the configuration`);
    const actions = actionsOf(run, trigger).map((action) => ({
      action,
      env: isMessageAction(action)
        ? {}
        : environmentOf(run, trigger, action, options.env, options.headline?.(run.event.index)),
    }));
    // Run IDs repeat if the log is lost, so the key includes the creation time.
    const key = `run_${run.id.replaceAll(".", "-")}_${run.createdAtMs}`;
    const { recipients } = run;
    return keeper.run(run, {
      order,
      actions,
      key,
      input: eventJson(run),
      recipients,
      // Other commands wait for disk space, because they could replace a file with an empty one.
      isUrgent: run.event.type === "incident" || actions.every(({ action }) => isMessageAction(action)),
      signal: kill.signal,
    });
  };

  const finish = async (run: RunRecord, outcome: ActionOutcome): Promise<void> => {
    const isLost = outcome === LOST_OUTCOME;
    // The end of an attempt that the leader gave up is reported too, because it may have undone a later run.
    const isLate = (): boolean => !isLost && replica.state.runs.get(run.id)?.lostAttempt === run.attempts;
    let isDeposed = false;
    while (isCurrentAttempt(replica, run) || isLate()) {
      isDeposed ||= run.host === undefined && run.startedBy === options.owner && !options.isLeader();
      const end = finishCommandOf(run, triggerOf(replica, run), outcome, clock.wallMs(), isDeposed);
      try {
        await replica.propose(isLost ? { ...end, isLost } : end, options.owner);
        break;
      } catch (thrown) {
        const isTransient = thrown instanceof ClusterduckError && TRANSIENT_ERRORS.includes(thrown.code);
        if (!isTransient || stopCommitting.signal.aborted) throw thrown;
        await clock.sleep(RECORD_RETRY_MS, stopCommitting.signal);
      }
    }
    await keeper.forget(run);
  };

  /** Deletes the state files of runs whose result was committed just before a crash. */
  const cleanUp = async (): Promise<void> => {
    // Without the barrier, the state may be older than the files.
    await replica.readBarrier();
    // A stop does not wait for the barrier, which needs a leader.
    if (stopping.signal.aborted) return;
    keeper.keepOnly([...openRuns(replica.state.runs)].filter((run) => run.outcome === "started"));
  };

  const subscriptions = [
    replica.onApplied(({ command }) => {
      if (command !== null) wake();
    }),
    replica.onReplaced(wake),
  ];
  const cleanedUp = cleanUp().catch((thrown: unknown) =>
    logger.info("trigger.notes_kept", { error: messageOf(thrown) }),
  );
  wake();

  return {
    wake,
    isImpaired: () => keeper.isFailing && preparedInTerm === replica.state.term,
    stop: async (graceMs) => {
      stopping.abort();
      for (const unsubscribe of subscriptions) unsubscribe();
      cancelTimer?.();
      const cancelKill = clock.after(graceMs, () => kill.abort());
      const cancelStopCommitting = clock.after(graceMs + RECORD_MAX_MS, () => stopCommitting.abort());
      await Promise.all([...executing.values()].map(({ settled }) => settled));
      cancelKill();
      cancelStopCommitting();
      await keeper.close();
    },
  };
}

/** Whether this attempt is still the started one, according to the local state. */
function isCurrentAttempt({ state }: Replica, { id, attempts }: RunRecord): boolean {
  const current = state.runs.get(id);
  return current?.outcome === "started" && current.attempts === attempts;
}
