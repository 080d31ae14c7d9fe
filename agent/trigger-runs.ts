import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import type { Clock } from "../common/async/clock.js";
import type { AgentCommandConfig, ShellAction } from "../common/config/model.js";
import { identify } from "../common/process/processes.js";
import { messageOf } from "../common/errors.js";
import { variablesOf } from "../common/system/inherited-environment.js";
import type { Logger } from "../common/logging/logger.js";
import { shellQuote } from "../common/text/shell-quote.js";
import { ALWAYS_PASSED, NOTHING_DONE } from "../triggers/actions/action.js";
import type { ActionOutcome } from "../triggers/actions/action.js";
import { RunKeeper } from "../triggers/keeper.js";
import type { Attempt } from "../triggers/run-notes.js";
import { compareStarts, toldVariables } from "../triggers/order.js";
import type { RunEnd, RunOrder, RunStart } from "../triggers/order.js";
import { syncDirectory } from "./state-store.js";

/** One text on the disk, which a host that went down still has. */
export type KeptText = {
  /** Null: there is none yet. */
  readonly read: () => Promise<string | null>;
  readonly write: (text: string) => Promise<void>;
};

type TriggerRunsOptions = {
  /** For notes about the runs under way on this host. */
  readonly dir: string;
  /** What this agent's own file allows, as it is now. */
  readonly commands: () => Readonly<Record<string, AgentCommandConfig>>;
  /** The agent's own environment. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly onEnded: (end: RunEnd) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Left out: processes of this host. */
  readonly keeping?: Pick<RunKeeper, "run" | "inherited" | "forget" | "leave">;
  /** Which runs were begun; left out: a file. */
  readonly begun?: KeptText;
};

/** The newest run of one trigger. */
type Newest = {
  readonly start: RunStart;
  /** Of the host, when it began: notes of runs outlive processes, but not hosts. */
  readonly boot: string;
  /** Null: not known yet, in this life of the agent. */
  readonly outcome: ActionOutcome | null;
};

const FILE = "begun.json";

/**
 * Runs what triggers ask of this host. An order may come any number of times, late, and from several coordinators: of each
 * trigger only the newest run is known, and none is begun that is not newer. That is on disk before a command begins; how it
 * ended is told whenever the order comes again. A command outlives its agent, and the next one on the host waits for it.
 */
export class TriggerRuns {
  readonly #options: TriggerRunsOptions;
  readonly #keeper: NonNullable<TriggerRunsOptions["keeping"]>;
  readonly #begun: KeptText;
  readonly #boot = identify(process.pid)?.boot ?? "";
  /** Key: the trigger. */
  readonly #newest = new Map<string, Newest>();
  readonly #underWay = new Set<string>();
  readonly #closing = new AbortController();
  /** A command ends by itself or by its time limit. */
  readonly #never = new AbortController().signal;
  #saving: Promise<void> = Promise.resolve();

  constructor(options: TriggerRunsOptions) {
    this.#options = options;
    this.#keeper = options.keeping ?? new RunKeeper(options);
    this.#begun = options.begun ?? fileIn(options.dir);
  }

  /** Before the first order. */
  async load(): Promise<void> {
    try {
      const known = JSON.parse((await this.#begun.read()) ?? "[]") as readonly Omit<Newest, "outcome">[];
      for (const { start, boot } of known) this.#newest.set(start.trigger, { start, boot, outcome: null });
    } catch (thrown) {
      const path = join(this.#options.dir, FILE);
      this.#options.logger.error("trigger.runs_forgotten", { path, error: thrown });
    }
  }

  take(order: RunOrder): void {
    const { start } = order;
    const newest = this.#newest.get(start.trigger);
    const age = newest === undefined ? 1 : compareStarts(start, newest.start);
    if (age < 0 || this.#underWay.has(start.trigger) || this.#closing.signal.aborted) return;
    if (age === 0 && newest !== undefined && newest.outcome !== null) {
      this.#options.onEnded({ start, outcome: newest.outcome });
      return;
    }
    this.#underWay.add(start.trigger);
    void this.#perform(order, newest).then((outcome) => {
      this.#underWay.delete(start.trigger);
      if (this.#closing.signal.aborted) return;
      this.#newest.set(start.trigger, { start, boot: this.#boot, outcome });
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

  /** Commands go on. */
  close(): void {
    this.#closing.abort();
    this.#keeper.leave();
  }

  /** Never rejects. */
  async #perform(order: RunOrder, newest: Newest | undefined): Promise<ActionOutcome> {
    const { start } = order;
    try {
      if (newest !== undefined && compareStarts(start, newest.start) === 0) {
        const found = await this.#keeper.inherited(attemptOf(start), this.#closing.signal);
        if (found.kind === "ended") return found.outcome;
        if (found.kind === "stillRunning") return NOTHING_DONE;
        // Its agent died before the command began, unless the host went down and the note with it.
        if (newest.boot !== this.#boot)
          return failed("The host restarted while the command was running; its result is unknown");
      } else {
        this.#newest.set(start.trigger, { start, boot: this.#boot, outcome: null });
        await this.#save();
        if (newest !== undefined) await this.#keeper.forget(attemptOf(newest.start));
      }
      return await this.#run(order);
    } catch (thrown) {
      return failed(`Cannot run the command: ${messageOf(thrown)}`);
    }
  }

  #run({ start, commands: names, env, input }: RunOrder): Promise<ActionOutcome> {
    const commands = this.#options.commands();
    const unknown = names.find((name) => !Object.hasOwn(commands, name));
    if (unknown !== undefined) {
      const known = Object.keys(commands).sort().join(", ") || "none";
      return Promise.resolve(
        failed(`agent.commands on this host has no command "${unknown}" (available: ${known})`),
      );
    }
    const passed = { ...variablesOf(this.#options.env, ALWAYS_PASSED), ...toldVariables(env) };
    const actions = names.flatMap((name) => {
      const command = commands[name];
      return command === undefined
        ? []
        : [
            {
              action: { ...shellActionOf(command), timeoutSetting: `agent.commands.${name}.timeout` },
              env: { ...passed, ...command.env },
            },
          ];
    });
    const attempt = attemptOf(start);
    const key = `run_${attempt.id}_${start.index}`;
    return this.#keeper.run(attempt, { order: null, actions, key, input, signal: this.#never });
  }

  /** One after the other, so that an older one never ends last. @throws Error of the disk. */
  #save(): Promise<void> {
    const write = async (): Promise<void> => {
      const known = [...this.#newest.values()].map(({ start, boot }) => ({ start, boot }));
      await this.#begun.write(JSON.stringify(known));
    };
    const written = this.#saving.then(write);
    this.#saving = written.catch(() => undefined);
    return written;
  }
}

function fileIn(dir: string): KeptText {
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

/** Of the same form as a coordinator's runs, for the keeper of both. */
function attemptOf({ trigger, atMs, index }: RunStart): Attempt {
  const id = createHash("sha256").update(trigger).digest("hex").slice(0, 32);
  return { id, attempts: index, createdAtMs: atMs, startedAtMs: atMs };
}

/** The shell gives way to the program at once and reads nothing of its arguments. */
function shellActionOf({ command, cwd, user, timeoutMs }: AgentCommandConfig): ShellAction {
  const commands = [`exec ${command.map(shellQuote).join(" ")}`];
  return { type: "shell", commands, cwd, env: {}, inheritEnv: false, timeoutMs, user, retries: 0 };
}

function failed(error: string): ActionOutcome {
  return { ...NOTHING_DONE, isSuccess: false, error };
}
