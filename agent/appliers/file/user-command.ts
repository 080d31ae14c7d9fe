import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { formatDuration } from "../../../common/text/duration.js";
import { runCommand } from "../../../common/process/run-command.js";
import type { CommandOutcome } from "../../../common/process/run-command.js";
import { invalid, type Validation } from "./driver.js";

const OUTPUT_BYTES = 4_096;

export type UserCommand = {
  readonly command: string;
  /** Variables in addition to PATH. With `inherit`, the command gets the whole environment of this process. */
  readonly env?: Readonly<Record<string, string>> | "inherit";
  readonly timeoutMs: number;
  /** The configuration key of `timeoutMs`. */
  readonly setting: string;
  readonly signal?: AbortSignal;
};

/** Runs a user's shell command. Returns "" on exit code 0, and otherwise the failure and the last lines of output. */
export async function runUserCommand(request: UserCommand): Promise<string> {
  const { command, env, timeoutMs, setting, signal } = request;
  const outcome = await runCommand({
    file: "/bin/sh",
    args: ["-c", command],
    env: env === "inherit" ? process.env : { PATH: process.env["PATH"] ?? "", ...env },
    timeoutMs,
    outputBytes: OUTPUT_BYTES,
    signal,
  });
  if (outcome.kind === "exited" && outcome.code === 0) return "";
  return `${describeCommandFailure(outcome, timeoutMs, setting)}${outputSuffix(outcome.output)}`;
}

/** The last three lines of a command's output, to append to an error message. Empty if there is no output. */
export function outputSuffix(output: string): string {
  const lastLines = output.trim().split("\n").slice(-3).join("; ");
  return lastLines && `: ${lastLines}`;
}

/** The result of a proxy's validator that timed out, was killed or was cancelled. */
export function interruptedValidation(
  command: string,
  outcome: CommandOutcome,
  timeoutMs: number,
): Validation {
  if (outcome.kind === "aborted") return invalid("Validation was cancelled");
  const problem = `"${command}" ${describeCommandFailure(outcome, timeoutMs, "validate_timeout")}`;
  return { kind: "invalid", problem, ...(outcome.kind === "timedOut" && { isInterrupted: true }) };
}

export function validateTimeoutOf(target: Pick<ProxyTargetConfig, "validateTimeoutMs">): number {
  return target.validateTimeoutMs ?? CONFIG_DEFAULTS.balancer.validateTimeoutMs;
}

/** How a command failed, as a predicate to follow its name. */
function describeCommandFailure(outcome: CommandOutcome, timeoutMs: number, setting: string): string {
  switch (outcome.kind) {
    case "exited":
      return `exited with code ${outcome.code}`;
    case "timedOut":
      return `timed out after ${formatDuration(timeoutMs)} (the limit is set by ${setting})`;
    case "killed":
      return `was killed by ${outcome.signal}`;
    case "aborted":
      return "was cancelled";
    case "notStarted":
      return `could not be started: ${outcome.error}`;
  }
}
