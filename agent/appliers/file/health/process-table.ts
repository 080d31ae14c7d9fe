import { identifyProcess, readProcess } from "../../../../common/process/processes.js";
import type { ProcessId, ProcessInfo } from "../../../../common/process/processes.js";
import { readOrEmpty } from "../../../../common/system/read-or-empty.js";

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
  const workers = await childProcessesOf(master);
  return workers.length > 0 && workers.every(({ isSuspended }) => isSuspended);
}

export async function childProcessesOf(pid: number): Promise<readonly ProcessInfo[]> {
  return (await childrenOf(pid)).flatMap((child) => readProcess(child) ?? []);
}
