import { systemClock } from "../async/clock.js";
import { hasCode } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { readDaemonRole, ROLE_VARIABLE } from "./messages.js";
import type { DaemonMessage } from "./messages.js";
import { claimPidFile } from "./pid-file.js";
import type { PidFile } from "./pid-file.js";
import { warnIfInit } from "../process/processes.js";
import { handleReloadRequests } from "./reload.js";
import type { ReloadConsent } from "./reload.js";
import { handleSignals } from "./signals.js";
import type { StopSignal } from "./signals.js";
import { createServiceManager } from "./systemd/systemd.js";

/** How long to wait until a dying watchdog releases its pid file. Exiting takes seconds with a core dump. */
const TAKEOVER_TIMEOUT_MS = 60_000;
const TAKEOVER_RETRY_MS = 50;

export type ServiceOptions = {
  readonly program: string;
  readonly logger: Logger;
  /** Null for no pid file. Ignored under a watchdog, which holds the file itself. */
  readonly pidFile: string | null;
  readonly onStop: (signal: StopSignal) => void;
  /** How long systemd is asked to wait for a stop, if that can exceed its `TimeoutStopSec`. Milliseconds. */
  readonly stopWithinMs?: number;
  /** The directory for reload requests and responses. */
  readonly stateDir: () => string;
  /**
   * Reloads the configuration and resolves to notes for the operator. Calls never overlap. An error is sent to the
   * `reload` command, and the callback must log it itself.
   */
  readonly onReload: (options: ReloadConsent) => Promise<readonly string[]>;
};

/** A daemon's lifecycle: pid file, signals, and readiness reports to systemd or the watchdog. */
export interface Service {
  /** Reports readiness to the launcher and to systemd. */
  ready(status?: string): Promise<void>;
  /** Runs a task that must not overlap with a reload. The task must not reject. */
  readonly betweenReloads: (task: () => Promise<void>) => Promise<void>;
  /** Call it last. Removes the pid file and lets the process exit. Idempotent. */
  close(): Promise<void>;
}

/**
 * Claims the pid file and installs the signal handlers. Call once, after reading the configuration and before opening
 * any resource. @throws ClusterduckError ALREADY_RUNNING, DISK_FAILED
 */
export function initService(options: ServiceOptions): Service {
  const { program, logger } = options;
  const role = readDaemonRole(process.env);
  // Child processes must not inherit the role.
  delete process.env[ROLE_VARIABLE];
  warnIfInit(logger);
  const closing = new AbortController();
  let pidFile: PidFile | null =
    role === null && options.pidFile !== null ? claimPidFile(options.pidFile, program) : null;
  const onOrphaned = () => {
    if (closing.signal.aborted || role === null) return;
    // Keep running without a watchdog, and take over the pid file so that `stop` finds this process.
    logger.error("daemon.watchdog_lost", { pidFile: role.pidFile });
    void takeOverPidFile(role.pidFile);
  };
  if (role !== null) {
    process.on("disconnect", onOrphaned);
    // The listener alone would keep the process alive.
    process.channel?.unref();
  }
  // Serialized, so that an older configuration is never applied after a newer one.
  let reloading = Promise.resolve();
  const enqueue = (task: () => Promise<void>): Promise<void> => (reloading = reloading.then(task));
  const manager = createServiceManager({ logger });
  const stopListening = handleSignals({
    onStop: (signal) => {
      void manager.stopping(options.stopWithinMs);
      options.onStop(signal);
    },
    onReload: () => void enqueue(reload),
  });
  return {
    betweenReloads: enqueue,
    ready: async (status) => {
      // Without a callback, a send to a dead watchdog would be an uncaught error.
      if (role !== null) process.send?.({ kind: "ready" } satisfies DaemonMessage, () => undefined);
      await manager.ready(status);
    },
    close: async () => {
      if (closing.signal.aborted) return;
      closing.abort();
      stopListening();
      manager.close();
      process.off("disconnect", onOrphaned);
      if (role !== null && process.connected) process.disconnect();
      pidFile?.remove();
    },
  };

  /** Retries, because a dying watchdog closes its IPC channel before its pid file becomes stale. */
  async function takeOverPidFile(path: string): Promise<void> {
    const deadlineMs = systemClock.monotonicMs() + TAKEOVER_TIMEOUT_MS;
    while (!closing.signal.aborted) {
      try {
        pidFile = claimPidFile(path, program);
        return;
      } catch (error) {
        if (!hasCode(error, "ALREADY_RUNNING") || systemClock.monotonicMs() >= deadlineMs)
          return logger.error("daemon.pid_file_lost", { error });
      }
      await systemClock.sleep(TAKEOVER_RETRY_MS, closing.signal);
    }
  }

  /** Handles SIGHUP: reloads and responds to pending `reload` commands. Never rejects. */
  async function reload(): Promise<void> {
    await manager.reloading();
    await handleReloadRequests(options.stateDir(), options.onReload);
    // systemd waits for this even if the new configuration was rejected.
    await manager.ready();
  }
}
