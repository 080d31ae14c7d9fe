import { readdirSync, readlinkSync } from "node:fs";
import { basename } from "node:path";
import { hasCode, tryOr } from "../errors.js";
import type { Logger } from "../logging/logger.js";
import { readProcFile } from "../system/read-or-empty.js";

/** Identifies a process despite pid reuse, by its start time and boot id. Both are empty without /proc. */
export type ProcessId = {
  readonly pid: number;
  /** Clock ticks since boot, as in /proc/PID/stat. */
  readonly start: string;
  readonly boot: string;
};

/** A row of the process table. See proc_pid_stat(5). */
export type ProcessInfo = ProcessId & {
  readonly name: string;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  readonly isZombie: boolean;
  /** Stopped by SIGSTOP or a debugger. */
  readonly isSuspended: boolean;
  readonly ignoresTerm: boolean;
  readonly catchesTerm: boolean;
};

/** SIGTERM is signal 15. */
const SIGTERM_BIT = 1 << 14;

let boot = "";

/** The current process with this pid. Null if there is none, or if it is a zombie. */
export function identifyProcess(pid: number): ProcessId | null {
  if (!Number.isSafeInteger(pid) || pid < 1 || !exists(pid)) return null;
  const info = readProcess(pid);
  if (info?.isZombie === true) return null;
  return { pid, start: info?.start ?? "", boot: bootId() };
}

/** Reads a process's row from /proc. Null if there is no such process, or no /proc. */
export function readProcess(pid: number): ProcessInfo | null {
  const stat = readProcFile(`${pid}/stat`);
  if (stat === "") return null;
  // The name is in parentheses and may contain any character, including parentheses.
  const nameEnd = stat.lastIndexOf(")");
  const fields = stat.slice(nameEnd + 2).split(" ");
  const [state, parent, group, session] = fields;
  return {
    pid,
    start: fields[19] ?? "",
    boot: bootId(),
    name: stat.slice(stat.indexOf("(") + 1, nameEnd),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    isZombie: state === "Z" || state === "X",
    isSuspended: state === "T" || state === "t",
    ignoresTerm: (Number(fields[30]) & SIGTERM_BIT) !== 0,
    catchesTerm: (Number(fields[31]) & SIGTERM_BIT) !== 0,
  };
}

/** All processes except zombies. Empty without /proc. */
export function listProcesses(): readonly ProcessInfo[] {
  return tryOr(() => readdirSync("/proc"), [])
    .flatMap((name) => (/^\d+$/.test(name) ? (readProcess(Number(name)) ?? []) : []))
    .filter(({ isZombie }) => !isZombie);
}

/** A process's ancestors, starting with its parent. */
export function ancestorsOf(pid: number): readonly ProcessInfo[] {
  const parent = readProcess(readProcess(pid)?.parent ?? 0);
  return parent === null ? [] : [parent, ...ancestorsOf(parent.pid)];
}

/** Whether the process was started with this environment variable. False if we may not read its environment. */
export function hasEnvVariable(pid: number, name: string, value: string): boolean {
  return readProcFile(`${pid}/environ`).split("\0").includes(`${name}=${value}`);
}

/** The file name of the executable; for a script, of its interpreter. */
export function executableOf(pid: number): string {
  return basename(readLink(`/proc/${pid}/exe`));
}

/** The path of an open file. Empty if the descriptor is closed, or we may not read it. */
export function openFileOf(pid: number, fd: number): string {
  return readLink(`/proc/${pid}/fd/${fd}`);
}

/** Warns if this process is PID 1: it inherits orphans, and Node.js only reaps children that it started. */
export function warnIfInit(logger: Logger): void {
  if (process.pid !== 1) return;
  logger.warn("daemon.no_init", {
    reason: "This process is PID 1, so orphaned processes of its commands remain as zombies",
    hint: "Start the container with --init, or use tini as its entry point",
  });
}

/** Changes whenever the host boots. Empty without /proc. */
export function bootId(): string {
  boot ||= readProcFile("sys/kernel/random/boot_id").trim();
  return boot;
}

/** Whether this process is still running. False if its pid now belongs to another process. */
export function isRunning(expected: ProcessId): boolean {
  const current = identifyProcess(expected.pid);
  return current !== null && current.start === expected.start && current.boot === expected.boot;
}

/** The session leader whose working directory is `folder`. Null if there is none, or no /proc. */
export function sessionLeaderIn(folder: string): ProcessId | null {
  const leader = listProcesses().find(
    ({ pid, session }) => session === pid && readLink(`/proc/${pid}/cwd`) === folder,
  );
  return leader === undefined ? null : identifyProcess(leader.pid);
}

/** A process's uid. Null if there is no such process, or no /proc. */
export function uidOf(pid: number): number | null {
  const uid = /^Uid:\t(\d+)/m.exec(readProcFile(`${pid}/status`))?.[1];
  return uid === undefined ? null : Number(uid);
}

function exists(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (thrown) {
    // EPERM means that it exists and belongs to another user.
    return hasCode(thrown, "EPERM");
  }
}

function readLink(path: string): string {
  return tryOr(() => readlinkSync(path), "");
}
