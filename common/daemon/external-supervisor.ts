import type { ProcessEnvironment } from "../system/inherited-environment.js";

/** A supervisor that restarts this process, which makes starting a watchdog unnecessary. */
export type ExternalSupervisor = "systemd" | "container" | "watchdog";

/** Detects the supervisor, or returns null. INVOCATION_ID alone is not enough: login shells can inherit it. */
export function supervisorOf(env: ProcessEnvironment, pid: number): ExternalSupervisor | null {
  if (env["CLUSTERDUCK_DAEMON"] !== undefined) return "watchdog";
  if (env["NOTIFY_SOCKET"] !== undefined) return "systemd";
  if (env["INVOCATION_ID"] !== undefined && env["SYSTEMD_EXEC_PID"] === String(pid)) return "systemd";
  return pid === 1 ? "container" : null;
}
