import { stat } from "node:fs/promises";

import type { ShellAction } from "../../config/schema/triggers/action.js";
import { formatDuration } from "../../text/duration.js";
import { runCommand } from "../../process/run-command.js";
import type { CommandOutcome } from "../../process/run-command.js";
import { lookUpUser } from "../../system/users.js";
import type { UserAccount } from "../../system/users.js";
import { messageOf } from "../../errors.js";
import { OUTPUT_TAIL_BYTES, notStartedOutcome } from "./action.js";
import type { ActionContext, ActionOutcome } from "./action.js";

/** Runs the commands in order, each in its own shell, until one fails. They share the action's timeout. */
export async function runShell(action: ShellAction, context: ActionContext): Promise<ActionOutcome> {
  let user: UserAccount | undefined;
  try {
    user = action.user === null ? undefined : await lookUpUser(action.user);
  } catch (thrown) {
    return notStartedOutcome(messageOf(thrown));
  }
  const deadlineMs = context.clock.monotonicMs() + action.timeoutMs;
  let output = "";
  for (const [at, command] of action.commands.entries()) {
    const outcome = await runCommand({
      file: "/bin/sh",
      args: ["-c", command],
      env: context.env,
      input: context.input,
      timeoutMs: Math.max(1, deadlineMs - context.clock.monotonicMs()),
      outputBytes: OUTPUT_TAIL_BYTES,
      signal: context.signal,
      ...(context.onStarted === undefined ? {} : { onStarted: context.onStarted }),
      ...(action.cwd === null ? {} : { cwd: action.cwd }),
      user,
    });
    output = (output + outcome.output).slice(-OUTPUT_TAIL_BYTES);
    const error = (await checkCwd(outcome, action)) ?? errorOf(outcome, commandLabel(command, at), action);
    if (error !== null) {
      return {
        isSuccess: false,
        exitCode: outcome.kind === "exited" ? outcome.code : null,
        signal: outcome.kind === "killed" ? outcome.signal : null,
        outputTail: output,
        error,
        ...(outcome.kind === "notStarted" && at === 0 ? { isNotStarted: true } : {}),
      };
    }
  }
  return { isSuccess: true, exitCode: 0, signal: null, outputTail: output, error: "" };
}

/** Returns an error if `cwd` is missing. Node reports that misleadingly, as "spawn /bin/sh ENOENT". */
async function checkCwd(outcome: CommandOutcome, { cwd }: ShellAction): Promise<string | null> {
  if (outcome.kind !== "notStarted" || cwd === null) return null;
  const stats = await stat(cwd).catch(() => null);
  if (stats?.isDirectory() === true) return null;
  return `Cannot run in cwd ${JSON.stringify(cwd)}: no such directory; create it, or change the action's cwd`;
}

/** A command's number and program. Its arguments may hold a password, and errors are visible to all users. */
function commandLabel(command: string, at: number): string {
  const [, program] = /^(?:exec )?'?([\w./-]{1,80})'?(?:\s|$)/.exec(command) ?? [];
  return program === undefined ? `${at + 1}` : `${at + 1} (${program})`;
}

function errorOf(outcome: CommandOutcome, name: string, action: ShellAction): string | null {
  switch (outcome.kind) {
    case "exited":
      return outcome.code === 0 ? null : `Command ${name} exited with code ${outcome.code}`;
    case "killed":
      return `Command ${name} was killed by ${outcome.signal}`;
    case "timedOut":
      return `Command ${name} was stopped: it exceeded ${action.timeoutSetting ?? "the action's timeout"} of ${formatDuration(action.timeoutMs)}`;
    case "aborted":
      return `Command ${name} was stopped: clusterduck is shutting down (coordinator.trigger_stop_timeout sets how long a coordinator waits)`;
    case "notStarted": {
      const where = action.cwd === null ? "" : ` in ${JSON.stringify(action.cwd)}`;
      return `Cannot start /bin/sh${where}: ${outcome.error}`;
    }
  }
}
