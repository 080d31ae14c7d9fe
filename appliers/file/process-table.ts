import { readFile } from "node:fs/promises";

import { identifyProcess } from "../../common/process/processes.js";
import type { ProcessId } from "../../common/process/processes.js";

/* Reads /proc, to verify reloads of a proxy that cannot be queried. Results are empty without /proc. */

/** USER_HZ: /proc reports times in hundredths of a second, regardless of the kernel's tick rate. */
export const TICKS_PER_SEC = 100;

/** Parses the first process ID of a pid file, or returns NaN. Worker IDs may follow the master's. */
export function parsePidFile(text: string): number {
  return Number(/^\s*(\d+)/.exec(text)?.[1]);
}

export async function childrenOf(pid: number): Promise<readonly number[]> {
  const children = (await readOrEmpty(`/proc/${pid}/task/${pid}/children`)).split(" ");
  return children.filter((child) => child !== "").map(Number);
}

/** The command line of a process, or empty if the process does not exist. */
export async function commandLineOf(pid: number): Promise<string> {
  return Number.isSafeInteger(pid) ? (await readOrEmpty(`/proc/${pid}/cmdline`)).replaceAll("\0", " ") : "";
}

/** A process's start in Unix milliseconds, derived from our own start so that it works in containers. */
export function processStartMs({ start }: ProcessId): number {
  const ownTicks = Number(identifyProcess(process.pid)?.start);
  return Date.now() - performance.now() + ((Number(start) - ownTicks) * 1_000) / TICKS_PER_SEC;
}

/** Whether the master has workers and all of them are suspended. */
export async function areWorkersSuspended(master: number): Promise<boolean> {
  const workers = (await Promise.all((await childrenOf(master)).map(readProcStat))).filter(
    (each) => each !== null,
  );
  return workers.length > 0 && workers.every(({ isSuspended }) => isSuspended);
}

export type ProcessStat = {
  readonly pid: number;
  readonly name: string;
  readonly parent: number;
  readonly startTicks: number;
  readonly isDead: boolean;
  /** Suspended by SIGSTOP or a debugger. */
  readonly isSuspended: boolean;
};

export async function readProcStat(pid: number): Promise<ProcessStat | null> {
  if (!Number.isSafeInteger(pid) || pid < 2) return null;
  // The name is in parentheses and may itself contain any character, including parentheses.
  const match = /^\d+ \((.*)\) (.*)$/s.exec(await readOrEmpty(`/proc/${pid}/stat`));
  if (match === null) return null;
  const [state = "", parent = "", ...rest] = (match[2] ?? "").split(" ");
  const startTicks = Number(rest[17]);
  return {
    pid,
    name: match[1] ?? "",
    parent: Number(parent),
    startTicks,
    isDead: ["Z", "X", "x"].includes(state),
    isSuspended: ["T", "t"].includes(state),
  };
}

export function readOrEmpty(path: string): Promise<string> {
  return readFile(path, "utf8").catch(() => "");
}
