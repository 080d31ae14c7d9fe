import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { repeatEvery } from "../../async/repeat.js";
import type { ProcessEnvironment } from "../../system/inherited-environment.js";
import type { Clock } from "../../async/clock.js";
import { systemClock } from "../../async/clock.js";
import type { Logger } from "../../logging/logger.js";

const NOTIFY_TIMEOUT_MS = 5_000;

/** Reports the daemon's state to systemd (see sd_notify(3)). Does nothing without systemd. */
export interface ServiceManager {
  ready(status?: string): Promise<void>;
  reloading(): Promise<void>;
  /** `withinMs`: how long the stop may take, even if `TimeoutStopSec` is shorter. */
  stopping(withinMs?: number): Promise<void>;
  /** One line for `systemctl status`. */
  status(text: string): Promise<void>;
  /** Stops the heartbeat. */
  close(): void;
}

export type ServiceManagerOptions = {
  readonly logger: Logger;
  readonly env?: ProcessEnvironment;
  readonly pid?: number;
  readonly clock?: Clock;
  /** Sends assignments such as `READY=1`; default: the program `systemd-notify`. */
  readonly send?: (assignments: readonly string[]) => Promise<void>;
};

/**
 * Active if NOTIFY_SOCKET is set. With WATCHDOG_USEC it also sends heartbeats from the event loop, so systemd restarts
 * a hung process. Node.js has no Unix datagram sockets, so this runs `systemd-notify`, and the unit needs
 * NotifyAccess=all.
 */
export function createServiceManager(options: ServiceManagerOptions): ServiceManager {
  const { logger, env = process.env, pid = process.pid, clock = systemClock, send = systemdNotify } = options;
  const isEnabled = (env["NOTIFY_SOCKET"] ?? "") !== "";
  const notify = async (...assignments: readonly string[]): Promise<void> => {
    if (!isEnabled) return;
    try {
      await send(assignments);
    } catch (error) {
      // Not fatal: the daemon still works, and systemd reports a missing notification itself.
      logger.warn("systemd.notify_failed", { assignments: assignments.join(" "), error });
    }
  };
  const beatMs = isEnabled ? heartbeatMs(env, pid) : null;
  const beat = (): void => void notify("WATCHDOG=1");
  const cancelBeat = beatMs === null ? null : repeatEvery(clock, beatMs, beat);
  if (beatMs !== null) beat();
  return {
    ready: (status) => notify("READY=1", ...(status === undefined ? [] : [statusLine(status)])),
    reloading: () => notify("RELOADING=1"),
    stopping: (withinMs) =>
      notify(
        "STOPPING=1",
        ...(withinMs === undefined ? [] : [`EXTEND_TIMEOUT_USEC=${Math.ceil(withinMs * 1_000)}`]),
      ),
    status: (text) => notify(statusLine(text)),
    close: () => cancelBeat?.(),
  };
}

/** Removes systemd's notification variables, with which a child could report, say, that our service is stopping. */
export function withoutServiceManager(env: ProcessEnvironment): ProcessEnvironment {
  return { ...env, NOTIFY_SOCKET: undefined, WATCHDOG_PID: undefined, WATCHDOG_USEC: undefined };
}

/** Half of systemd's watchdog timeout. Null if there is none, or if it applies to another process. */
function heartbeatMs(env: ProcessEnvironment, pid: number): number | null {
  const limitUs = Number(env["WATCHDOG_USEC"] ?? "");
  const isOurs = env["WATCHDOG_PID"] === undefined || env["WATCHDOG_PID"] === String(pid);
  return isOurs && Number.isFinite(limitUs) && limitUs > 0 ? limitUs / 2_000 : null;
}

function statusLine(text: string): string {
  return `STATUS=${text.replaceAll(/\s+/g, " ")}`;
}

async function systemdNotify(assignments: readonly string[]): Promise<void> {
  await promisify(execFile)("systemd-notify", assignments, { timeout: NOTIFY_TIMEOUT_MS });
}

/** A supervisor that restarts this process, which makes starting a watchdog unnecessary. */
type ExternalSupervisor = "systemd" | "container" | "watchdog";

/** Detects the supervisor, or returns null. INVOCATION_ID alone is not enough: login shells can inherit it. */
export function supervisorOf(env: ProcessEnvironment, pid: number): ExternalSupervisor | null {
  if (env["CLUSTERDUCK_DAEMON"] !== undefined) return "watchdog";
  if (env["NOTIFY_SOCKET"] !== undefined) return "systemd";
  if (env["INVOCATION_ID"] !== undefined && env["SYSTEMD_EXEC_PID"] === String(pid)) return "systemd";
  return pid === 1 ? "container" : null;
}
