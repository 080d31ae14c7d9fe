import { setMaxListeners } from "node:events";
import type { TriggerConfig } from "../../common/config/model.js";
import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Replica } from "../replica/replica.js";
import type { RunRecord } from "../state/model.js";
import { openRuns } from "../state/triggers/run-records.js";
import { environmentOf, eventJson } from "./environment.js";
import { isMessage } from "../../triggers/describe-action.js";
import { limitOf, RunKeeper, SLACK_MS } from "../../triggers/keeper.js";
import type { Order } from "../../triggers/keeper.js";
import { admit } from "./admission.js";
import type { Cost } from "./admission.js";
import { nextRuns } from "./queue.js";
import type { RunPlace } from "./queue.js";
import { actionsOf, endOf, isPartlyDeliveredMail, triggerOf } from "./run-end.js";
import { coordinatorOf } from "./run-owners.js";
import { NOTHING_DONE } from "../../triggers/actions/action.js";
import type { ActionOutcome } from "../../triggers/actions/action.js";

/** Between two attempts to record that a run begins, or how it ended. Milliseconds. */
const RECORD_AGAIN_MS = 500;
/** How long a coordinator that stops tries to record how its runs ended, milliseconds; its next life goes on with it. */
const RECORD_MAX_MS = 3_000;
/** Recording failed, and may work in a moment. */
const PASSING: readonly ErrorCode[] = ["NOT_LEADER", "UNREACHABLE", "OVERLOADED", "DISK_FULL"];

const UNKNOWN_OUTCOME: ActionOutcome = {
  ...NOTHING_DONE,
  isSuccess: false,
  error:
    "The outcome is unknown: the coordinator that started the run stopped before it could record the result",
};
const LOST_OUTCOME: ActionOutcome = {
  ...NOTHING_DONE,
  isSuccess: false,
  error: "The outcome is unknown: the coordinator that started the run did not report a result in time",
};

/** Has commands run so that they outlive the coordinator, and remembers how they ended. */
export type RunKeeping = Pick<RunKeeper, "prepare" | "run" | "inherited" | "forget" | "keepOnly" | "close">;

export type TriggerRunnerOptions = {
  readonly replica: Replica;
  readonly isLeader: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The coordinator's own environment, for `inherit_env`. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** How all stands, in a sentence, after an entry of the log; left out: nobody can say. */
  readonly headline?: (afterIndex: number) => string;
  /** This life of this coordinator: runs are started in its name. */
  readonly owner: string;
  /** Who settles a started run that is not executed here. Default: this coordinator, which stands alone. */
  readonly placeOf?: (run: RunRecord) => RunPlace;
  /** For notes about the runs under way on this host. */
  readonly dir: string;
  /** Left out: processes of this host. */
  readonly keeping?: RunKeeping | undefined;
};

export type TriggerRunner = {
  /** Looks for runs to start: after gaining leadership, and when the configuration's clusters changed. */
  readonly wake: () => void;
  /** Waits for running commands at most `graceMs`, then ends them; their runs are recorded as failed. */
  readonly stop: (graceMs: number) => Promise<void>;
};

/** A run that is executed or settled here. */
type Owned = { readonly settled: Promise<void>; readonly cost: Cost; readonly sinceMs: number };

/**
 * Executes the runs that the state machine has created for this coordinator, and while it leads also those that belong to
 * no host. A run is committed as started before its command begins and as finished after it ended, so that no run is lost
 * and none happens twice. The command of a coordinator that died goes on under its keeper: the next one on the host waits
 * for it and records how it ended, or that nobody knows, and only then it is tried again if `retries` allow it.
 */
export function startTriggerRunner(options: TriggerRunnerOptions): TriggerRunner {
  const { replica, clock, logger } = options;
  const mine = new Map<string, Owned>();
  const keeper = options.keeping ?? new RunKeeper({ dir: options.dir, clock, logger });
  /** Ends commands. */
  const abort = new AbortController();
  /** Ends waiting for commands that are not ours. */
  const stopping = new AbortController();
  /** Ends attempts to record what cannot be recorded now. */
  const givingUp = new AbortController();
  // Each run listens to them, and there may be hundreds.
  setMaxListeners(0, abort.signal, stopping.signal, givingUp.signal);
  let isStopping = false;
  let cancelTimer: (() => void) | null = null;

  const wake = (): void => {
    cancelTimer?.();
    cancelTimer = null;
    if (isStopping) return;
    const { ready, inherited, lost, nextAtMs } = nextRuns({
      runs: replica.state.runs,
      mine,
      nowMs: clock.wallMs(),
      isLeader: options.isLeader(),
      ownId: coordinatorOf(options.owner),
      placeOf: options.placeOf ?? (() => "here"),
      mayBeOvertaken: (run) => isPartlyDeliveredMail(run, triggerOf(replica, run)),
    });
    for (const run of inherited) own(run, () => settle(run));
    for (const run of lost) own(run, () => finish(run, LOST_OUTCOME));
    const costOf = (run: RunRecord): Cost => costOfTrigger(triggerOf(replica, run));
    const admitted = admit(ready, { underWay: mine.values(), costOf, nowMs: clock.monotonicMs() });
    for (const run of admitted.runs) own(run, () => execute(run));
    const dueMs = nextAtMs === null ? Infinity : nextAtMs - clock.wallMs();
    const againInMs = Math.min(dueMs, admitted.againInMs ?? Infinity);
    if (againInMs < Infinity) cancelTimer = clock.after(Math.max(1, againInMs), wake);
  };

  const own = (run: RunRecord, work: () => Promise<void>): void => {
    const { id: runId } = run;
    // Begins when the run is in `mine`: else it would look as if its coordinator had died.
    const settled = Promise.resolve()
      .then(work)
      .catch(async (thrown: unknown) => {
        logger.warn("trigger.run_not_recorded", { run: runId, error: messageOf(thrown) });
        // A full disk, for example, refuses again at once.
        await clock.sleep(RECORD_AGAIN_MS, stopping.signal);
      })
      .finally(() => {
        mine.delete(runId);
        wake();
      });
    const cost = costOfTrigger(triggerOf(replica, run));
    mine.set(runId, { settled, cost, sinceMs: clock.monotonicMs() });
  };

  const settle = async (run: RunRecord): Promise<void> => {
    const found = await keeper.inherited(run, stopping.signal);
    if (found.kind === "stillRunning") return;
    if (found.kind === "ended") await finish(run, found.outcome);
    // Its coordinator died before its command began, or the answer to its start came late or got lost.
    else if (found.kind === "notBegun" || run.startedBy === options.owner) await perform(run, -Infinity);
    else await finish(run, UNKNOWN_OUTCOME);
  };

  const execute = async (run: RunRecord): Promise<void> => {
    const limitMs = limitOf(actionsOf(run, triggerOf(replica, run)));
    await tidied;
    const order = await keeper.prepare({ ...run, attempts: run.attempts + 1 }, limitMs);
    const askedAtMs = clock.monotonicMs();
    const { result } = await replica.propose({ type: "startRun", runId: run.id, limitMs }, options.owner);
    // Somebody else has started it, an earlier life of ours for one, or its cluster has been removed meanwhile.
    if (result.isAccepted) await perform(replica.state.runs.get(run.id) ?? run, askedAtMs, order);
  };

  /** `knownAtMs`: when it was certain that the run is ours. Monotonic milliseconds. */
  const perform = async (run: RunRecord, knownAtMs: number, order: Order | null = null): Promise<void> => {
    // After a pause others may have given the run up.
    for (let atMs = knownAtMs; clock.monotonicMs() - atMs > SLACK_MS / 2;) {
      atMs = clock.monotonicMs();
      await replica.readBarrier();
      if (!isUnderWay(replica, run)) return;
    }
    const outcome = await runActions(run, triggerOf(replica, run), order);
    logger.info("trigger.run_finished", {
      run: run.id,
      cluster: run.cluster,
      trigger: run.trigger,
      is_success: outcome.isSuccess,
      exit_code: outcome.exitCode,
      error: outcome.error,
    });
    await finish(run, outcome);
  };

  const runActions = async (
    run: RunRecord,
    trigger: TriggerConfig | undefined,
    order: Order | null,
  ): Promise<ActionOutcome> => {
    if (trigger === undefined) {
      const error = `Trigger "${run.trigger}" was removed from the configuration`;
      return { ...NOTHING_DONE, isSuccess: false, error };
    }
    const actions = actionsOf(run, trigger).map((action) => ({
      action,
      env: isMessage(action)
        ? {}
        : environmentOf(run, trigger, action, options.env, options.headline?.(run.event.index)),
    }));
    // A log that was lost numbers its runs anew.
    const key = `run_${run.id.replaceAll(".", "-")}_${run.createdAtMs}`;
    const { recipients } = run;
    return keeper.run(run, { order, actions, key, input: eventJson(run), recipients, signal: abort.signal });
  };

  const finish = async (run: RunRecord, outcome: ActionOutcome): Promise<void> => {
    const end = endOf(run, triggerOf(replica, run), outcome, clock.wallMs());
    while (isUnderWay(replica, run)) {
      try {
        await replica.propose(end, options.owner);
        break;
      } catch (thrown) {
        const isPassing = thrown instanceof ClusterduckError && PASSING.includes(thrown.code);
        if (!isPassing || givingUp.signal.aborted) throw thrown;
        await clock.sleep(RECORD_AGAIN_MS, givingUp.signal);
      }
    }
    await keeper.forget(run);
  };

  /** Notes of runs whose outcome was committed just before a coordinator died. */
  const tidy = async (): Promise<void> => {
    // Before that the state may be older than the notes.
    await replica.readBarrier();
    keeper.keepOnly([...openRuns(replica.state.runs)].filter((run) => run.outcome === "started"));
  };

  const subscriptions = [
    replica.onApplied(({ command }) => {
      if (command !== null) wake();
    }),
    replica.onReplaced(wake),
  ];
  const tidied = tidy().catch((thrown: unknown) =>
    logger.info("trigger.notes_kept", { error: messageOf(thrown) }),
  );
  wake();

  return {
    wake,
    stop: async (graceMs) => {
      isStopping = true;
      stopping.abort();
      for (const unsubscribe of subscriptions) unsubscribe();
      cancelTimer?.();
      const cancelAbort = clock.after(graceMs, () => abort.abort());
      const cancelGivingUp = clock.after(graceMs + RECORD_MAX_MS, () => givingUp.abort());
      await Promise.all([...mine.values()].map(({ settled }) => settled));
      cancelAbort();
      cancelGivingUp();
      await tidied;
      await keeper.close();
    },
  };
}

/** This very attempt, as far as this coordinator knows. */
function isUnderWay({ state }: Replica, { id, attempts }: RunRecord): boolean {
  const now = state.runs.get(id);
  return now?.outcome === "started" && now.attempts === attempts;
}

function costOfTrigger(trigger: TriggerConfig | undefined): Cost {
  return trigger?.actions.every(isMessage) === true ? "request" : "command";
}
