import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import type { Clock } from "../common/async/clock.js";
import { serialQueue } from "../common/async/serial-queue.js";
import type { ShellAction } from "../common/config/schema/triggers/action.js";
import type { AgentCommandConfig } from "../common/config/schema/agent-commands.js";
import { bootId } from "../common/process/processes.js";
import { messageOf } from "../common/errors.js";
import { pickVariables } from "../common/system/inherited-environment.js";
import type { Logger } from "../common/logging/logger.js";
import { shellQuote } from "../common/text/shell-quote.js";
import { syncDirectory } from "../common/system/sync-directory.js";
import {
  ALWAYS_PASSED,
  EMPTY_OUTCOME,
  failedOutcome,
  notStartedOutcome,
} from "../common/triggers/actions/action.js";
import type { ActionOutcome } from "../common/triggers/actions/action.js";
import { RunKeeper } from "../common/triggers/keeper.js";
import type { RunAttempt } from "../common/triggers/run-notes.js";
import { compareStarts, allowedVariablesOf } from "../common/triggers/order.js";
import type { RunEnd, RunOrder, RunStart } from "../common/triggers/order.js";

/** A text file that survives a host crash. */
export type DurableText = {
  /** Resolves to null if nothing has been written yet. */
  readonly read: () => Promise<string | null>;
  readonly write: (text: string) => Promise<void>;
};

type TriggerRunsOptions = {
  /** The directory for the records of runs on this host. */
  readonly dir: string;
  /** The current `agent.commands`: the only commands that a trigger may run here. */
  readonly commands: () => Readonly<Record<string, AgentCommandConfig>>;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly onEnded: (end: RunEnd) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Runs the commands. Default: a `RunKeeper`, which starts real processes. */
  readonly keeper?: Pick<RunKeeper, "run" | "inherited" | "forget" | "detach">;
  /** Records which runs were started. Default: a file in `dir`. */
  readonly startedRuns?: DurableText;
};

/** The latest run of one trigger, as it is stored. */
type StoredRun = {
  readonly start: RunStart;
  /** The host's boot ID when the run started. The keeper's run files survive a process crash, but not a host crash. */
  readonly boot: string;
};

/** The latest run with its outcome, which is null if this agent process does not know it yet. */
type LatestRun = StoredRun & { readonly outcome: ActionOutcome | null };

const FILE = "begun.json";

/**
 * Runs trigger commands on this host, at most once per run. An order may arrive repeatedly, late, or from several
 * coordinators, so a run starts only if it is newer than the trigger's latest run, and is recorded on disk first. A
 * repeated order resends the outcome. A command survives an agent restart, and the new agent waits for it.
 */
export class TriggerRuns {
  readonly #options: TriggerRunsOptions;
  readonly #keeper: NonNullable<TriggerRunsOptions["keeper"]>;
  readonly #startedRuns: DurableText;
  readonly #boot = bootId();
  /** By trigger. */
  readonly #latestRuns = new Map<string, LatestRun>();
  readonly #inFlight = new Set<string>();
  readonly #closing = new AbortController();
  /** A command is never cancelled: it exits or times out. */
  readonly #neverAborted = new AbortController().signal;
  readonly #enqueue = serialQueue();

  constructor(options: TriggerRunsOptions) {
    this.#options = options;
    this.#keeper = options.keeper ?? new RunKeeper(options);
    this.#startedRuns = options.startedRuns ?? durableTextIn(options.dir);
  }

  /** Must be called before the first order is handled. */
  async load(): Promise<void> {
    try {
      const storedRuns = JSON.parse((await this.#startedRuns.read()) ?? "[]") as readonly StoredRun[];
      for (const { start, boot } of storedRuns)
        this.#latestRuns.set(start.trigger, { start, boot, outcome: null });
    } catch (thrown) {
      const path = join(this.#options.dir, FILE);
      this.#options.logger.error("trigger.runs_forgotten", { path, error: thrown });
    }
  }

  handleOrder(order: RunOrder): void {
    const { start } = order;
    const latest = this.#latestRuns.get(start.trigger);
    const comparison = latest === undefined ? 1 : compareStarts(start, latest.start);
    if (comparison < 0 || this.#inFlight.has(start.trigger) || this.#closing.signal.aborted) return;
    if (comparison === 0 && latest !== undefined && latest.outcome !== null) {
      this.#options.onEnded({ start, outcome: latest.outcome });
      return;
    }
    this.#inFlight.add(start.trigger);
    void this.#startOrRecover(order, latest).then((outcome) => {
      this.#inFlight.delete(start.trigger);
      if (this.#closing.signal.aborted) return;
      this.#latestRuns.set(start.trigger, { start, boot: this.#boot, outcome });
      const { isSuccess, error } = outcome;
      this.#options.logger.info("trigger.run_finished", {
        trigger: start.trigger,
        index: start.index,
        is_success: isSuccess,
        error,
      });
      this.#options.onEnded({ start, outcome });
    });
  }

  /** Stops waiting for commands. Those that are running continue. */
  close(): void {
    this.#closing.abort();
    this.#keeper.detach();
  }

  /** Starts a new run, or recovers one that the previous agent process began. Never rejects. */
  async #startOrRecover(order: RunOrder, latest: LatestRun | undefined): Promise<ActionOutcome> {
    const { start } = order;
    try {
      if (latest !== undefined && compareStarts(start, latest.start) === 0) {
        const inherited = await this.#keeper.inherited(attemptOf(start), this.#closing.signal);
        if (inherited.kind === "ended") return inherited.outcome;
        if (inherited.kind === "stillRunning") return EMPTY_OUTCOME;
        // No process was recorded. Unless a host crash lost that record, the command never started and can run now.
        if (latest.boot !== this.#boot)
          return failedOutcome("The host restarted while the command was running; its result is unknown");
      } else {
        this.#latestRuns.set(start.trigger, { start, boot: this.#boot, outcome: null });
        await this.#save();
        if (latest !== undefined) await this.#keeper.forget(attemptOf(latest.start));
      }
      return await this.#runCommands(order);
    } catch (thrown) {
      return notStartedOutcome(`Cannot run the command: ${messageOf(thrown)}`);
    }
  }

  async #runCommands({ start, commands: names, env, input }: RunOrder): Promise<ActionOutcome> {
    const commands = this.#options.commands();
    const unknown = names.find((name) => !Object.hasOwn(commands, name));
    if (unknown !== undefined) {
      const available = Object.keys(commands).sort().join(", ") || "none";
      return failedOutcome(
        `agent.commands on this host has no command "${unknown}" (available: ${available})`,
      );
    }
    const baseEnv = { ...pickVariables(this.#options.env, ALWAYS_PASSED), ...allowedVariablesOf(env) };
    const actions = names.flatMap((name) => {
      const command = commands[name];
      if (command === undefined) return [];
      const action = { ...shellActionOf(command), timeoutSetting: `agent.commands.${name}.timeout` };
      return [{ action, env: { ...baseEnv, ...command.env } }];
    });
    const attempt = attemptOf(start);
    const key = `run_${attempt.id}_${start.index}`;
    return this.#keeper.run(attempt, { order: null, actions, key, input, signal: this.#neverAborted });
  }

  /** Serializes writes, so that an older one never overwrites a newer one. Rejects on a disk error. */
  #save(): Promise<void> {
    return this.#enqueue(async () => {
      const storedRuns = [...this.#latestRuns.values()].map(({ start, boot }) => ({ start, boot }));
      await this.#startedRuns.write(JSON.stringify(storedRuns));
    });
  }
}

function durableTextIn(dir: string): DurableText {
  const path = join(dir, FILE);
  return {
    read: async () => (existsSync(path) ? readFile(path, "utf8") : null),
    write: async (text) => {
      await mkdir(dir, { recursive: true, mode: 0o750 });
      await writeFileAtomic(path, text, { mode: 0o600 });
      await syncDirectory(dir);
    },
  };
}

/** Converts a run to the form that coordinators use, because both use `RunKeeper`. */
function attemptOf({ trigger, atMs, index }: RunStart): RunAttempt {
  const id = createHash("sha256").update(trigger).digest("hex").slice(0, 32);
  return { id, attempts: index, createdAtMs: atMs, startedAtMs: atMs };
}

/** `exec` replaces the shell with the program, and quoting keeps the shell from interpreting the arguments. */
function shellActionOf({ command, cwd, user, timeoutMs }: AgentCommandConfig): ShellAction {
  const commands = [`exec ${command.map(shellQuote).join(" ")}`];
  return { type: "shell", commands, cwd, env: {}, inheritEnv: false, timeoutMs, user, retries: 0 };
}
