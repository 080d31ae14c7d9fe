import { statSync } from "node:fs";
import { systemClock as clock } from "../async/clock.js";
import { formatDuration } from "../text/duration.js";
import { ClusterduckError, messageOf } from "../errors.js";
import { readPidFile, removeStalePidFile } from "./pid-file.js";
import { waitForExit } from "../process/process-group.js";
import { identify, isRunning, userOf } from "../process/processes.js";
import type { ProcessId } from "../process/processes.js";

const POLL_MS = 50;

export type StopRequest = {
  readonly program: string;
  readonly pidFile: string;
  /** How long it may take to end. */
  readonly timeoutMs: number;
  /** SIGKILL when the time is over. It then has no chance to hand over what it was doing. */
  readonly isForced?: boolean;
};

export type StopOutcome =
  | { readonly kind: "stopped"; readonly pid: number; readonly wasKilled: boolean }
  /** Nothing to stop. A stale pid file was removed. */
  | { readonly kind: "notRunning"; readonly wasStale: boolean };

/**
 * Ends the daemon that the pid file names and waits until it is gone. Only that very process is ever
 * signalled: a pid that was used again since belongs to somebody else.
 * @throws ClusterduckError TIMED_OUT when it does not end in time, COMMAND_FAILED when it is not ours to signal.
 */
export async function stopDaemon(request: StopRequest): Promise<StopOutcome> {
  const { program, pidFile, timeoutMs, isForced = false } = request;
  const holder = readPidFile(pidFile);
  if (holder === null || !isRunning(holder)) {
    const wasStale = holder !== null;
    if (wasStale) removeStalePidFile(pidFile);
    return { kind: "notRunning", wasStale };
  }
  assertWriter(program, pidFile, holder.pid);
  const { pid } = holder;
  const hasExitedInTime = (): Promise<boolean> =>
    waitForExit([holder], { clock, deadlineMs: clock.monotonicMs() + timeoutMs, pollMs: POLL_MS });
  signal(program, pid, "SIGTERM");
  if (await hasExitedInTime()) return { kind: "stopped", pid, wasKilled: false };
  if (!isForced) {
    throw new ClusterduckError(
      "TIMED_OUT",
      `Cannot stop ${program}: process ${pid} is still running ${formatDuration(timeoutMs)} after SIGTERM`,
      { hint: `Try again with a longer --timeout, or run: ${program} stop --force` },
    );
  }
  signal(program, pid, "SIGKILL");
  if (!(await hasExitedInTime())) {
    throw new ClusterduckError(
      "TIMED_OUT",
      `Cannot stop ${program}: process ${pid} is still running after SIGKILL`,
    );
  }
  removeStalePidFile(pidFile);
  return { kind: "stopped", pid, wasKilled: true };
}

/**
 * Whoever may write the file could name any process in it, and have root signal that one.
 * @throws ClusterduckError COMMAND_FAILED unless the file belongs to root or to the process's user.
 */
function assertWriter(program: string, pidFile: string, pid: number): void {
  const writer = statSync(pidFile, { throwIfNoEntry: false })?.uid ?? 0;
  const user = userOf(pid);
  if (writer === 0 || user === null || user === writer) return;
  throw new ClusterduckError(
    "COMMAND_FAILED",
    `Cannot signal ${program}: pid file "${pidFile}" belongs to user ${writer}, but process ${pid} belongs to user ${user}`,
    { hint: `Check process ${pid}; if it is not ${program}, remove the pid file` },
  );
}

/** @returns the process that is to be reloaded. @throws ClusterduckError NOT_RUNNING */
export function assertRuns(
  program: string,
  where: { readonly pidFile: string; readonly pid: number | null },
): ProcessId {
  const { pidFile, pid } = where;
  const holder = pid === null ? readPidFile(pidFile) : identify(pid);
  if (holder !== null && isRunning(holder)) {
    if (pid === null) assertWriter(program, pidFile, holder.pid);
    return holder;
  }
  const place =
    pid === null ? `no running process in pid file "${pidFile}"` : `process ${pid} does not exist`;
  throw new ClusterduckError("NOT_RUNNING", `Cannot reload ${program}: ${place}`, {
    hint: "A process started without -d has a pid file only if pid_file is set: use --pid PID, or systemctl reload",
  });
}

/** @throws ClusterduckError COMMAND_FAILED when it is not ours to signal. */
export function signal(program: string, pid: number, name: "SIGTERM" | "SIGKILL" | "SIGHUP"): void {
  try {
    process.kill(pid, name);
  } catch (cause) {
    // It ended between the look and the signal.
    if (cause instanceof Error && "code" in cause && cause.code === "ESRCH") return;
    throw new ClusterduckError(
      "COMMAND_FAILED",
      `Cannot send ${name} to ${program}, process ${pid}: ${messageOf(cause)}`,
      {
        cause,
        hint: "Run this as root or as the user that started it",
      },
    );
  }
}
