/** The launcher side of `run -d`: starts the watchdog in the background and waits for the daemon. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { closeSync, mkdirSync, openSync, readSync, fstatSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../async/clock.js";
import { ClusterduckError, messageOf, causedBy } from "../errors.js";
import { isRunning } from "../process/processes.js";
import { formatDuration } from "../text/duration.js";
import { parseDaemonMessage, ROLE_VARIABLE } from "./messages.js";
import type { DaemonRole } from "./messages.js";
import { readPidFile } from "./pid-file.js";

/** How much of the daemon's stderr is quoted when it fails to start. */
const ERROR_BYTES = 4_096;

export type LaunchRequest = {
  readonly program: string;
  /** The launcher's own arguments, without `-d`. */
  readonly args: readonly string[];
  readonly pidFile: string;
  readonly logDir: string;
  readonly readyTimeoutMs: number;
};

export type LaunchResult = { readonly pid: number; readonly stderrLog: string };

/** The daemon exited before it was ready. The launcher exits with the same code. */
export class LaunchFailed extends ClusterduckError {
  readonly exitCode: number;

  constructor(message: string, exitCode: number, hint: string) {
    super("COMMAND_FAILED", message, { hint });
    this.exitCode = exitCode;
  }
}

/**
 * Starts the program detached, under a watchdog, and resolves when it reports that it is ready.
 * @throws ClusterduckError ALREADY_RUNNING, DISK_FAILED, TIMED_OUT, or LaunchFailed with its stderr.
 */
export async function launchDaemon(request: LaunchRequest): Promise<LaunchResult> {
  const { program, pidFile } = request;
  const holder = readPidFile(pidFile);
  if (holder !== null && isRunning(holder)) {
    throw new ClusterduckError(
      "ALREADY_RUNNING",
      `Cannot start ${program}: it is already running with pid ${holder.pid}`,
      `Stop it first: ${program} stop`,
    );
  }
  const stdout = openLog(request, "stdout");
  const stderr = openLog(request, "stderr");
  try {
    const watchdog = spawnWatchdog(request, stdout, stderr);
    await untilReady(watchdog, request, stderr);
    if (watchdog.connected) watchdog.disconnect();
    watchdog.unref();
    return { pid: watchdog.pid ?? 0, stderrLog: stderr.path };
  } finally {
    closeSync(stdout.fd);
    closeSync(stderr.fd);
  }
}

function spawnWatchdog(request: LaunchRequest, stdout: OpenLog, stderr: OpenLog): ChildProcess {
  const { program, pidFile } = request;
  const role: DaemonRole = { role: "watchdog", program, pidFile, logs: [stdout.path, stderr.path] };
  const entry = process.argv[1] ?? "";
  return spawn(process.execPath, [...process.execArgv, entry, ...request.args], {
    // In its own session, the watchdog receives no SIGHUP or Ctrl-C from the terminal.
    detached: true,
    stdio: ["ignore", stdout.fd, stderr.fd, "ipc"],
    env: { ...process.env, [ROLE_VARIABLE]: JSON.stringify(role) },
  });
}

function untilReady(watchdog: ChildProcess, request: LaunchRequest, stderr: OpenLog): Promise<void> {
  const { program, readyTimeoutMs } = request;
  const hint = `See the log: ${stderr.path}`;
  return new Promise((resolve, reject) => {
    const settle = (error: Error | null) => {
      cancel();
      for (const event of ["message", "error", "exit", "disconnect"]) watchdog.removeAllListeners(event);
      watchdog.on("error", () => undefined);
      if (error === null) resolve();
      else reject(error);
    };
    const fail = (text: string, exitCode: number) => {
      const output = readTail(stderr).trim();
      const message = `Cannot start ${program}: ${text}${output === "" ? "" : `\n${output}`}`;
      settle(new LaunchFailed(message, exitCode, hint));
    };
    const cancel = systemClock.deadline(readyTimeoutMs, () => {
      watchdog.kill("SIGTERM");
      const message = `Cannot start ${program}: it was not ready within ${formatDuration(readyTimeoutMs)}`;
      settle(new ClusterduckError("TIMED_OUT", message, { hint }));
      if (watchdog.connected) watchdog.disconnect();
      watchdog.unref();
    });
    watchdog.on("message", (value) => {
      const message = parseDaemonMessage(value);
      if (message?.kind === "ready") settle(null);
      if (message?.kind === "failed") fail(message.text, message.exitCode);
    });
    watchdog.on("error", (error) => fail(messageOf(error), 1));
    watchdog.on("exit", (code, signal) => {
      const report = () => fail(`its watchdog exited (${code ?? signal ?? "?"})`, code ?? 1);
      // Its last IPC message may still be in flight.
      if (watchdog.connected) watchdog.on("disconnect", report);
      else report();
    });
  });
}

// The files that receive the stdout and stderr of a background daemon.

export type LogStream = "stdout" | "stderr";

export function logFilePath(logDir: string, program: string, stream: LogStream): string {
  return join(logDir, `${program}.${stream}.log`);
}

type OpenLog = { readonly path: string; readonly fd: number; readonly sizeAtOpen: number };

/**
 * Opens the file in append mode, so that concurrent writers do not overwrite each other, and writing resumes at the
 * start after logrotate's `copytruncate`. @throws ClusterduckError DISK_FAILED
 */
function openLog({ logDir, program }: LaunchRequest, stream: LogStream): OpenLog {
  const path = logFilePath(logDir, program, stream);
  try {
    mkdirSync(logDir, { recursive: true });
    const fd = openSync(path, "a", 0o640);
    return { path, fd, sizeAtOpen: fstatSync(fd).size };
  } catch (cause) {
    const hint = "Set log_dir to a directory that this user can write to";
    throw causedBy(cause, "DISK_FAILED", `Cannot open log files in "${logDir}"`, hint);
  }
}

/** The end of what was written to the log since it was opened. */
function readTail({ path, sizeAtOpen }: OpenLog): string {
  const file = openSync(path, "r");
  try {
    const { size } = fstatSync(file);
    const start = Math.max(sizeAtOpen, size - ERROR_BYTES);
    const buffer = Buffer.alloc(Math.max(0, size - start));
    const length = readSync(file, buffer, 0, buffer.length, start);
    return buffer.toString("utf8", 0, length);
  } finally {
    closeSync(file);
  }
}
