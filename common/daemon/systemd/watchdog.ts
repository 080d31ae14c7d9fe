import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { systemClock } from "../../async/clock.js";
import { messageOf } from "../../errors.js";
import { createLogger } from "../../logging/logger.js";
import { exitOf } from "../../process/child.js";
import { Supervisor } from "../../process/supervisor.js";
import type { RestartPolicy } from "../../process/supervisor.js";
import { runLogRotation } from "../log-rotation.js";
import { parseDaemonMessage, ROLE_VARIABLE } from "../messages.js";
import type { DaemonMessage, DaemonRole } from "../messages.js";
import { claimPidFile } from "../pid-file.js";
import { logRuntimeWarnings } from "../runtime-warnings.js";
import type { PidFile } from "../pid-file.js";

const FORWARDED_SIGNALS = ["SIGTERM", "SIGINT", "SIGHUP"] as const;

export const WATCHDOG_RESTARTS: RestartPolicy = { firstMs: 500, maxMs: 30_000, stableAfterMs: 60_000 };

/**
 * Runs the program as a child process and restarts it after a crash. Returns when the child exits with code 0, exits after
 * SIGTERM or SIGINT, or fails on its first start.
 * @returns The exit code. Do not pass it to process.exit(): the last message to the launcher may still be unsent.
 */
export async function runWatchdog(role: DaemonRole): Promise<number> {
  const logger = createLogger({ program: role.program }).child("watchdog");
  logRuntimeWarnings(logger);
  const supervisor = new Supervisor(WATCHDOG_RESTARTS, systemClock);
  const stopping = new AbortController();
  let child: ChildProcess | undefined;
  let wasEverReady = false;

  async function runChild(): Promise<number | "restart"> {
    child = spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
      env: {
        ...process.env,
        [ROLE_VARIABLE]: JSON.stringify({ ...role, role: "child" } satisfies DaemonRole),
      },
    });
    logger.info("daemon.child_started", { pid: child.pid });
    child.on("message", (value) => {
      if (parseDaemonMessage(value)?.kind !== "ready") return;
      wasEverReady = true;
      notifyLauncher({ kind: "ready" });
    });
    const { code, signal, spawnError } = await exitOf(child);
    child = undefined;
    if (spawnError !== undefined) logger.error("daemon.child_not_started", { error: spawnError });
    if (stopping.signal.aborted || code === 0) return code ?? 0;
    if (!wasEverReady) {
      const how = signal === null ? `it exited with code ${code}` : `it was killed by ${signal}`;
      notifyLauncher({ kind: "failed", text: `${how} before it was ready`, exitCode: code ?? 1 });
      return code ?? 1;
    }
    const { crashes, delayMs } = supervisor.recordCrash();
    logger.error("daemon.child_died", { code, signal, crashesInARow: crashes, restartInMs: delayMs });
    return "restart";
  }

  // Before the pid file is claimed: an unhandled signal would leave that file behind.
  for (const name of FORWARDED_SIGNALS) {
    process.on(name, () => {
      if (name !== "SIGHUP") stopping.abort();
      child?.kill(name);
    });
  }
  let pidFile: PidFile;
  try {
    pidFile = claimPidFile(role.pidFile, role.program);
  } catch (thrown) {
    notifyLauncher({ kind: "failed", text: messageOf(thrown), exitCode: 1 });
    return 1;
  }
  const logRotation = new AbortController();
  void runLogRotation(role.logs, { clock: systemClock, logger, signal: logRotation.signal });
  try {
    return (await supervisor.keepRunning(stopping.signal, runChild)) ?? 0;
  } finally {
    logRotation.abort();
    pidFile.remove();
  }
}

/** The launcher waits for only one message, so this disconnects after sending it. */
function notifyLauncher(message: DaemonMessage): void {
  if (process.send === undefined || !process.connected) return;
  process.send(message, undefined, undefined, () => {
    if (process.connected) process.disconnect();
  });
}
