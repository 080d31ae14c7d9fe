import type { ChildProcess } from "node:child_process";
import type { Clock } from "../common/async/clock.js";
import type { ActionConfig } from "../common/config/model.js";
import { signalProcesses } from "../common/process/process-group.js";
import { identifyProcess, isRunning } from "../common/process/processes.js";
import { messageOf } from "../common/errors.js";
import type { Logger } from "../common/logging/logger.js";
import { exitOf, forkHelper } from "../common/process/child.js";
import type { FromKeeper, KeptRun, ToKeeper } from "./keeper-messages.js";
import { endGroup, readRunNote, RunNotes } from "./run-notes.js";
import type { Attempt, RunNote } from "./run-notes.js";
import { NOTHING_DONE } from "./actions/action.js";
import type { ActionOutcome } from "./actions/action.js";

const PROGRAM = import.meta.url.endsWith(".ts") ? "./keeper-program.ts" : "./duck-trigger-keeper.js";

/** What a keeper may take beyond the actions' own time limits, milliseconds; one that takes more hangs. */
export const SLACK_MS = 15_000;
/** How often we look whether a run of an earlier coordinator has ended, milliseconds. */
const LOOK_EVERY_MS = 200;

export type RunKeeperOptions = {
  /** Holds the notes. */
  readonly dir: string;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** What became of a run that an earlier coordinator started. */
export type Inherited =
  /** Nor will it: it is free to be run. */
  | { readonly kind: "notBegun" }
  | { readonly kind: "ended"; readonly outcome: ActionOutcome }
  /** This host knows nothing of it. */
  | { readonly kind: "unknown" }
  /** `signal` aborted while it was still under way. */
  | { readonly kind: "stillRunning" };

/** What a keeper may take and begin. */
export type Order = { readonly child: ChildProcess; readonly note: RunNote };

type Work = Pick<KeptRun, "actions" | "key" | "input" | "recipients"> & {
  /** Null: there is none yet. */
  readonly order: Order | null;
  readonly signal: AbortSignal;
};

/**
 * Has trigger commands run by a process beside the coordinator, which outlives it: see keeper-program.ts.
 * Of the two ways to hold a killed coordinator's commands to their limits, this one also holds when no
 * coordinator comes back, and it alone learns how they ended. It starts with the first run.
 */
export class RunKeeper {
  readonly #options: RunKeeperOptions;
  readonly #notes: RunNotes;
  readonly #awaited = new Map<string, (outcome: ActionOutcome) => void>();
  #child: ChildProcess | null = null;

  constructor(options: RunKeeperOptions) {
    this.#options = options;
    this.#notes = new RunNotes(options.dir);
  }

  /**
   * Says on the disk that a run is about to begin: whoever comes after us can tell then whether it has. Before others are
   * told that it begins. Null: that did not work, and `run` will say why. Never rejects.
   */
  async prepare(run: Attempt, limitMs: number): Promise<Order | null> {
    return this.#order(run, limitMs).catch(() => null);
  }

  /** Runs the actions one after the other until one fails; ends them when `signal` aborts. Never rejects. */
  async run(run: Attempt, { signal, order, ...work }: Work): Promise<ActionOutcome> {
    const path = this.#notes.pathOf(run);
    try {
      const isReady = order !== null && order.child === this.#child;
      const { child, note } = isReady
        ? order
        : await this.#order(run, limitOf(work.actions.map(({ action }) => action)));
      return await this.#ask(child, { path, note, ...work }, signal);
    } catch (thrown) {
      return failed(`Cannot run the command: ${messageOf(thrown)}`);
    }
  }

  /** Waits until a run of an earlier coordinator has ended, at its time limit at the latest. */
  async inherited(run: Attempt, signal: AbortSignal): Promise<Inherited> {
    if (this.#notes.withdraw(run)) return { kind: "notBegun" };
    const { clock } = this.#options;
    const sinceMs = clock.monotonicMs();
    while (!signal.aborted) {
      // The keeper first: it writes its last word before it ends.
      const keeper = this.#notes.find(run)?.keeper;
      const isKept = keeper !== undefined && isRunning(keeper);
      const note = this.#notes.find(run);
      if (note === null) return { kind: "unknown" };
      if (note.outcome !== null) return { kind: "ended", outcome: note.outcome };
      if (!isKept) return { kind: "ended", outcome: abandoned(note) };
      // The keeper hangs. The next iteration finds it gone and stops its command.
      if (clock.monotonicMs() - sinceMs > note.limitMs) signalProcesses([note.keeper], "SIGKILL");
      await clock.sleep(LOOK_EVERY_MS, signal);
    }
    return { kind: "stillRunning" };
  }

  /** Its outcome is committed. */
  async forget(run: Attempt): Promise<void> {
    await this.#notes.remove(run);
  }

  /** Forgets all other runs. @throws Error of the disk. */
  keepOnly(runs: readonly Attempt[]): void {
    this.#notes.keepOnly(runs);
  }

  /** Resolves when its process has ended: at once when nothing is under way. */
  async close(): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    if (child.connected) child.disconnect();
    await exitOf(child);
  }

  /** Lets what is under way go on without this program: its notes tell the next one on the host how it ended. */
  leave(): void {
    const child = this.#child;
    this.#child = null;
    // Nobody waits for these any more; it ends their timers.
    for (const settle of this.#awaited.values()) settle(failed(LEFT_ALONE));
    if (child?.connected === true) child.disconnect();
    child?.unref();
  }

  /** @throws Error of the disk, or of the system that starts no process. */
  async #order(run: Attempt, limitMs: number): Promise<Order> {
    const child = this.#keeper();
    const keeper = child.pid === undefined ? null : identifyProcess(child.pid);
    if (keeper === null) throw new Error("the supervisor process duck-trigger-keeper failed to start");
    const { id: runId, attempts: attempt, createdAtMs } = run;
    const note = { runId, attempt, createdAtMs, limitMs, keeper, group: null, outcome: null };
    await this.#notes.order(this.#notes.pathOf(run), note);
    return { child, note };
  }

  #ask(child: ChildProcess, run: KeptRun, signal: AbortSignal): Promise<ActionOutcome> {
    const { clock } = this.#options;
    const send = (message: ToKeeper): void => {
      // Should it not arrive, its end is on the way and settles what is awaited.
      if (child.connected) child.send(message, () => undefined);
    };
    return new Promise((resolve) => {
      if (this.#child !== child) {
        resolve(failed(KEEPER_GONE));
        return;
      }
      const kill = (): void => void child.kill("SIGKILL");
      let cancel = clock.after(run.note.limitMs, kill);
      const stop = (): void => {
        send({ kind: "stop", path: run.path });
        cancel();
        cancel = clock.after(SLACK_MS, kill);
      };
      this.#awaited.set(run.path, (outcome) => {
        cancel();
        signal.removeEventListener("abort", stop);
        this.#awaited.delete(run.path);
        resolve(outcome);
      });
      send({ kind: "run", run });
      signal.addEventListener("abort", stop, { once: true });
      if (signal.aborted) stop();
    });
  }

  #keeper(): ChildProcess {
    if (this.#child !== null) return this.#child;
    const child = forkHelper(new URL(PROGRAM, import.meta.url), {
      // A session of its own: Ctrl-C in the coordinator's terminal is not meant for it.
      detached: true,
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    this.#child = child;
    child.on("message", (message: FromKeeper) => this.#awaited.get(message.path)?.(message.outcome));
    void exitOf(child).then(({ cause }) => this.#onGone(child, cause));
    return child;
  }

  #onGone(child: ChildProcess, cause: string): void {
    if (this.#child !== child) return;
    this.#child = null;
    if (this.#awaited.size > 0) {
      this.#options.logger.error("trigger.keeper_lost", { cause, runs: this.#awaited.size });
    }
    for (const [path, settle] of [...this.#awaited]) {
      const note = readRunNote(path);
      settle(note === null ? failed(KEEPER_GONE) : (note.outcome ?? abandoned(note)));
    }
  }
}

/** After this long, milliseconds, the commands of these actions have ended, whatever becomes of the coordinator. */
export function limitOf(actions: readonly Pick<ActionConfig, "timeoutMs">[]): number {
  return actions.reduce((sum, { timeoutMs }) => sum + timeoutMs, SLACK_MS);
}

const LEFT_ALONE = "The command is still running, but clusterduck stopped waiting for it";
const KEEPER_GONE = "The supervisor process duck-trigger-keeper was killed, so the command was stopped too";
/** It had no time to say which process the command is. */
const KEEPER_GONE_AT_ONCE =
  "The supervisor process duck-trigger-keeper was killed while starting the command; the command may still be running";

/** Nobody holds it to its time limit any more, so it ends now. */
function abandoned(note: RunNote): ActionOutcome {
  endGroup(note);
  return failed(note.group === null ? KEEPER_GONE_AT_ONCE : KEEPER_GONE);
}

function failed(error: string): ActionOutcome {
  return { ...NOTHING_DONE, isSuccess: false, error };
}
