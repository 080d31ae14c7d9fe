import { formatDuration } from "../../common/duration.js";
import { runCommand } from "../../common/run-command.js";
import type { CommandOutcome } from "../../common/run-command.js";

const OUTPUT_BYTES = 4_096;

export type UserCommand = {
  /** For the shell. */
  readonly command: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
};

/** What a user's own command has to say against something: nothing when it exits with 0, else how it ended and its last words. */
export async function complaintOf({ command, env, timeoutMs, signal }: UserCommand): Promise<string> {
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
  return `${describeFailure(outcome, timeoutMs)}${words && `: ${words}`}`;
}

/** How a command failed, as a predicate to follow its name. */
export function describeFailure(outcome: CommandOutcome, timeoutMs: number): string {
  switch (outcome.kind) {
    case "exited":
      return `exited with code ${outcome.code}`;
    case "timedOut":
      return `timed out after ${formatDuration(timeoutMs)}`;
    case "killed":
      return `was killed by ${outcome.signal}`;
    case "aborted":
      return "was cancelled";
    case "notStarted":
      return `could not be started: ${outcome.error}`;
  }
}
