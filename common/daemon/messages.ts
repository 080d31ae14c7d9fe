import type { ProcessEnvironment } from "../system/inherited-environment.js";
import { tryOr } from "../errors.js";

/*
 * A background daemon involves three processes: the launcher that the user ran, the watchdog that it starts, and the
 * child that does the work. All run the same program, and CLUSTERDUCK_DAEMON gives each its role. Parsing uses no
 * schema library, to keep the long-lived watchdog small.
 */
export const ROLE_VARIABLE = "CLUSTERDUCK_DAEMON";

export type DaemonRole = {
  readonly role: "watchdog" | "child";
  readonly program: string;
  readonly pidFile: string;
  /** The files that receive the program's output. */
  readonly logs: readonly string[];
};

/** Sent from the child to the watchdog, and from the watchdog to the launcher. */
export type DaemonMessage =
  | { readonly kind: "ready" }
  | { readonly kind: "failed"; readonly text: string; readonly exitCode: number };

/** Parses this process's role from `ROLE_VARIABLE`. Null if the variable is unset or invalid. */
export function readDaemonRole(env: ProcessEnvironment): DaemonRole | null {
  const value = tryOr<unknown>(() => JSON.parse(env[ROLE_VARIABLE] ?? "null"), null);
  const { role, program, pidFile, logs } = asRecord(value);
  const isRole = role === "watchdog" || role === "child";
  if (!isRole || typeof program !== "string" || typeof pidFile !== "string") return null;
  // A watchdog of an older version passes no `logs`.
  return { role, program, pidFile, logs: Array.isArray(logs) ? logs.map(String) : [] };
}

export function parseDaemonMessage(value: unknown): DaemonMessage | null {
  const { kind, text, exitCode } = asRecord(value);
  if (kind === "ready") return { kind };
  const isFailure = kind === "failed" && typeof text === "string" && typeof exitCode === "number";
  return isFailure ? { kind, text, exitCode } : null;
}

function asRecord(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
}
