import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { ProxyTargetConfig } from "../../common/config/model.js";
import { formatDuration } from "../../common/text/duration.js";
import { runCommand } from "../../common/process/run-command.js";
import type { CommandOutcome } from "../../common/process/run-command.js";

const OUTPUT_BYTES = 4_096;

export type UserCommand = {
  /** For the shell. */
  readonly command: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  /** The configuration key of `timeoutMs`. */
  readonly setting: string;
  readonly signal?: AbortSignal;
};

/** What a user's own command has to say against something: nothing when it exits with 0, else how it ended and its last words. */
export async function complaintOf({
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
  const words = outcome.output.trim().split("\n").slice(-3).join("; ");
  return `${describeFailure(outcome, timeoutMs, setting)}${words && `: ${words}`}`;
}

export function timedOut(timeoutMs: number, setting: string): string {
  return `timed out after ${formatDuration(timeoutMs)} (the limit is set by ${setting})`;
}

export function validateTimeoutOf({
  validateTimeoutMs,
}: Pick<ProxyTargetConfig, "validateTimeoutMs">): number {
  return validateTimeoutMs ?? CONFIG_DEFAULTS.balancer.validateTimeoutMs;
}

/** How a command failed, as a predicate to follow its name. */
export function describeFailure(outcome: CommandOutcome, timeoutMs: number, setting: string): string {
  switch (outcome.kind) {
    case "exited":
      return `exited with code ${outcome.code}`;
    case "timedOut":
      return timedOut(timeoutMs, setting);
    case "killed":
      return `was killed by ${outcome.signal}`;
    case "aborted":
      return "was cancelled";
    case "notStarted":
      return `could not be started: ${outcome.error}`;
  }
}
