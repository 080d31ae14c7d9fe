import type { ChildProcess } from "node:child_process";
import type { Clock } from "../async/clock.js";
import type { ActionConfig } from "../config/schema/triggers/action.js";
import { signalProcesses } from "../process/process-group.js";
import { identifyProcess, isRunning } from "../process/processes.js";
import { messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { exitOf, forkHelper } from "../process/child.js";
import type { FromKeeper, KeeperRun, ToKeeper } from "./keeper-messages.js";
import { killRunGroup, readRunNote, RunNotes } from "./run-notes.js";
import type { RunAttempt, RunNote } from "./run-notes.js";
import { failedOutcome, notStartedOutcome } from "./actions/action.js";
import type { ActionOutcome } from "./actions/action.js";

const PROGRAM = import.meta.url.endsWith(".ts") ? "./keeper-program.ts" : "./duck-trigger-keeper.js";

/** The time that a keeper may take beyond the actions' timeouts. After that it is considered hung. */
export const KEEPER_SLACK_MS = 15_000;
const POLL_MS = 200;

export type RunKeeperOptions = {
  /** The directory for the records of runs (`RunNote`). */
  readonly dir: string;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** The state of a run that a previous daemon process started. */
export type InheritedRun =
  /** The run has not started and never will, so it is safe to run it. */
  | { readonly kind: "notBegun" }
  | { readonly kind: "ended"; readonly outcome: ActionOutcome }
  /** This host has no record of the run. */
  | { readonly kind: "unknown" }
  /** `signal` aborted while the run was in flight. */
  | { readonly kind: "stillRunning" };

/** A run that is recorded on disk for this keeper process, but has not started. */
export type PreparedRun = { readonly child: ChildProcess; readonly note: RunNote };

type RunRequest = Pick<KeeperRun, "actions" | "key" | "input" | "recipients"> & {
  /** The result of `prepare`, or null if the run was not prepared. */
  readonly order: PreparedRun | null;
  /** Run even if the record cannot be written. A crash of the daemon then loses the outcome. */
  readonly isUrgent?: boolean;
  readonly signal: AbortSignal;
};

/**
 * Runs trigger actions in the keeper process (keeper-program.ts), which is forked for the first run and outlives the
 * daemon. Unlike cleanup by the next daemon, this enforces timeouts even if no daemon returns, and records outcomes.
 */
export class RunKeeper {
  readonly #options: RunKeeperOptions;
  readonly #notes: RunNotes;
  readonly #pending = new Map<string, (outcome: ActionOutcome) => void>();
  /** The outcomes of runs without a record on disk, by path, until they are committed. */
  readonly #unrecorded = new Map<string, ActionOutcome>();
  #child: ChildProcess | null = null;
  /** Whether the latest attempt to record a run failed. */
  isFailing = false;

  constructor(options: RunKeeperOptions) {
    this.#options = options;
    this.#notes = new RunNotes(options.dir);
  }

  /**
   * Records on disk that a run is about to start, so that the next daemon can tell whether it did. Call it before
   * announcing the start. Never rejects: it returns null on failure, and `run` then reports the error.
   */
  async prepare(run: RunAttempt, limitMs: number): Promise<PreparedRun | null> {
    return this.#writeOrder(run, limitMs).catch(() => null);
  }

  /** Runs the actions in order until one fails, and stops them when `signal` aborts. Never rejects. */
  async run(run: RunAttempt, { signal, order, isUrgent, ...work }: RunRequest): Promise<ActionOutcome> {
    const path = this.#notes.pathOf(run);
    try {
      const isReady = order !== null && order.child === this.#child;
      const limitMs = runLimitMs(work.actions.map(({ action }) => action));
      const recorded = isReady
        ? order
        : await (isUrgent === true ? this.prepare(run, limitMs) : this.#writeOrder(run, limitMs));
      const isUnrecorded = recorded === null;
      // A leftover order would tell the next daemon that the run has not started.
      if (isUnrecorded) await this.#notes.remove(run);
      const { child, note } = recorded ?? this.#newOrder(run, limitMs);
      const outcome = await this.#dispatch(child, { path, note, isUnrecorded, ...work }, signal);
      if (isUnrecorded) this.#unrecorded.set(path, outcome);
      return outcome;
    } catch (thrown) {
      return notStartedOutcome(`Cannot run the command: ${messageOf(thrown)}`);
    }
  }

  /** Waits for a run of a previous daemon process to end, at most until its time limit. */
  async inherited(run: RunAttempt, signal: AbortSignal): Promise<InheritedRun> {
    const outcome = this.#unrecorded.get(this.#notes.pathOf(run));
    if (outcome !== undefined) return { kind: "ended", outcome };
    if (this.#notes.withdraw(run)) return { kind: "notBegun" };
    const { clock } = this.#options;
    const sinceMs = clock.monotonicMs();
    while (!signal.aborted) {
      // Check the keeper before reading the note, because the keeper writes the outcome before it exits.
      const keeper = this.#notes.find(run)?.keeper;
      const isKeeperRunning = keeper !== undefined && isRunning(keeper);
      const note = this.#notes.find(run);
      if (note === null) return { kind: "unknown" };
      if (note.outcome !== null) return { kind: "ended", outcome: note.outcome };
      if (!isKeeperRunning) return { kind: "ended", outcome: killOrphan(note) };
      // The keeper hangs. The next iteration finds it gone and stops its command.
      if (clock.monotonicMs() - sinceMs > note.limitMs) signalProcesses([note.keeper], "SIGKILL");
      await clock.sleep(POLL_MS, signal);
    }
    return { kind: "stillRunning" };
  }

  /** Removes the run's note. Call it after the outcome is committed. */
  async forget(run: RunAttempt): Promise<void> {
    this.#unrecorded.delete(this.#notes.pathOf(run));
    await this.#notes.remove(run);
  }

  /** Removes the notes of all other runs. Throws on a disk error. */
  keepOnly(runs: readonly RunAttempt[]): void {
    this.#notes.keepOnly(runs);
  }

  /** Resolves when the keeper has exited, which it does as soon as no run is in flight. */
  async close(): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    if (child.connected) child.disconnect();
    await exitOf(child);
  }

  /** Lets runs in flight continue without this process. The next daemon reads their outcomes from the notes. */
  detach(): void {
    const child = this.#child;
    this.#child = null;
    // Settling the pending runs cancels their timers.
    for (const settle of this.#pending.values()) settle(failedOutcome(DETACHED));
    if (child?.connected === true) child.disconnect();
    child?.unref();
  }

  /** Starts the keeper if needed and records the run on disk. Rejects if either fails. */
  async #writeOrder(run: RunAttempt, limitMs: number): Promise<PreparedRun> {
    try {
      const order = this.#newOrder(run, limitMs);
      await this.#notes.writeOrder(this.#notes.pathOf(run), order.note);
      this.isFailing = false;
      return order;
    } catch (thrown) {
      this.isFailing = true;
      throw thrown;
    }
  }

  #newOrder(run: RunAttempt, limitMs: number): PreparedRun {
    const child = this.#ensureKeeper();
    const keeper = child.pid === undefined ? null : identifyProcess(child.pid);
    if (keeper === null) throw new Error("the supervisor process duck-trigger-keeper failed to start");
    const { id: runId, attempts: attempt, createdAtMs } = run;
    const note = { runId, attempt, createdAtMs, limitMs, keeper, group: null, outcome: null };
    return { child, note };
  }

  #dispatch(child: ChildProcess, run: KeeperRun, signal: AbortSignal): Promise<ActionOutcome> {
    const { clock } = this.#options;
    const send = (message: ToKeeper): void => {
      // If the send fails, the keeper is exiting, and `#onExit` settles the run.
      if (child.connected) child.send(message, () => undefined);
    };
    return new Promise((resolve) => {
      if (this.#child !== child) return resolve(failedOutcome(KEEPER_KILLED));
      const kill = (): void => void child.kill("SIGKILL");
      let cancel = clock.after(run.note.limitMs, kill);
      const stop = (): void => {
        send({ kind: "stop", path: run.path });
        cancel();
        cancel = clock.after(KEEPER_SLACK_MS, kill);
      };
      this.#pending.set(run.path, (outcome) => {
        cancel();
        signal.removeEventListener("abort", stop);
        this.#pending.delete(run.path);
        resolve(outcome);
      });
      send({ kind: "run", run });
      signal.addEventListener("abort", stop, { once: true });
      if (signal.aborted) stop();
    });
  }

  #ensureKeeper(): ChildProcess {
    if (this.#child !== null) return this.#child;
    const child = forkHelper(new URL(PROGRAM, import.meta.url), {
      // A separate session, so that Ctrl-C in the daemon's terminal does not reach the keeper.
      detached: true,
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    this.#child = child;
    child.on("message", (message: FromKeeper) => this.#pending.get(message.path)?.(message.outcome));
    void exitOf(child).then(({ cause }) => this.#onExit(child, cause));
    return child;
  }

  #onExit(child: ChildProcess, cause: string): void {
    if (this.#child !== child) return;
    this.#child = null;
    if (this.#pending.size > 0) {
      this.#options.logger.error("trigger.keeper_lost", { cause, runs: this.#pending.size });
    }
    for (const [path, settle] of [...this.#pending]) {
      const note = readRunNote(path);
      settle(note === null ? failedOutcome(KEEPER_KILLED) : (note.outcome ?? killOrphan(note)));
    }
  }
}

/** The time in milliseconds after which these actions have ended, even if the daemon dies. */
export function runLimitMs(actions: readonly Pick<ActionConfig, "timeoutMs">[]): number {
  return actions.reduce((sum, { timeoutMs }) => sum + timeoutMs, KEEPER_SLACK_MS);
}

const DETACHED = "The command is still running, but clusterduck stopped waiting for it";
const KEEPER_KILLED = "The supervisor process duck-trigger-keeper was killed, so the command was stopped too";
/** The error for a keeper that died before it recorded the command's process group. */
const KEEPER_KILLED_AT_START =
  "The supervisor process duck-trigger-keeper was killed while starting the command; the command may still be running";

/** Kills the command of a dead keeper, because nothing would enforce its timeout. */
function killOrphan(note: RunNote): ActionOutcome {
  killRunGroup(note);
  return failedOutcome(note.group === null ? KEEPER_KILLED_AT_START : KEEPER_KILLED);
}
