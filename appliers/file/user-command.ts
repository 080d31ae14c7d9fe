import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { ProxyTargetConfig } from "../../common/config/model.js";
import { formatDuration } from "../../common/text/duration.js";
import { runCommand } from "../../common/process/run-command.js";
import type { CommandOutcome } from "../../common/process/run-command.js";

const OUTPUT_BYTES = 4_096;

export type UserCommand = {
  readonly command: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** The configuration key of `timeoutMs`. */
  readonly setting: string;
  readonly signal?: AbortSignal;
};

/** Runs a user's shell command. Returns "" on exit code 0, and otherwise the failure and the last lines of output. */
export async function runUserCommand({
  command,
  env,
  timeoutMs,
  setting,
  signal,
}: UserCommand): Promise<string> {
  const outcome = await runCommand({
    file: "/bin/sh",
    args: ["-c", command],
    env: { PATH: process.env["PATH"] ?? "", ...env },
    timeoutMs,
    outputBytes: OUTPUT_BYTES,
    ...(signal === undefined ? {} : { signal }),
  });
  if (outcome.kind === "exited" && outcome.code === 0) return "";
  const lastLines = outcome.output.trim().split("\n").slice(-3).join("; ");
  return `${describeCommandFailure(outcome, timeoutMs, setting)}${lastLines && `: ${lastLines}`}`;
}

export function describeCommandTimeout(timeoutMs: number, setting: string): string {
  return `timed out after ${formatDuration(timeoutMs)} (the limit is set by ${setting})`;
}

export function validateTimeoutOf({
  validateTimeoutMs,
}: Pick<ProxyTargetConfig, "validateTimeoutMs">): number {
  return validateTimeoutMs ?? CONFIG_DEFAULTS.balancer.validateTimeoutMs;
}

/** How a command failed, as a predicate to follow its name. */
export function describeCommandFailure(outcome: CommandOutcome, timeoutMs: number, setting: string): string {
  switch (outcome.kind) {
    case "exited":
      return `exited with code ${outcome.code}`;
    case "timedOut":
      return describeCommandTimeout(timeoutMs, setting);
    case "killed":
      return `was killed by ${outcome.signal}`;
    case "aborted":
      return "was cancelled";
    case "notStarted":
      return `could not be started: ${outcome.error}`;
  }
}
