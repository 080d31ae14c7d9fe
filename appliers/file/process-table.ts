import { readFile } from "node:fs/promises";

import { identify } from "../../common/process/processes.js";
import type { ProcessId } from "../../common/process/processes.js";

/*
 * Proxies as the process table shows them: what proves a reload where a proxy cannot be asked. Linux; elsewhere, or
 * where /proc is closed to us, nothing is known.
 */

/** Linux counts process times in hundredths for everybody, whatever the kernel uses inside. */
export const TICKS_PER_SEC = 100;

/** The process id that a pid file begins with; NaN when it holds none. A master may list its workers behind itself. */
export function pidIn(text: string): number {
  return Number(/^\s*(\d+)/.exec(text)?.[1]);
}

export async function childrenOf(pid: number): Promise<readonly number[]> {
  const children = (await readOrEmpty(`/proc/${pid}/task/${pid}/children`)).split(" ");
  return children.filter((child) => child !== "").map(Number);
}

/** What a process calls itself, its arguments too; empty when there is none. */
export async function commandOf(pid: number): Promise<string> {
  return Number.isSafeInteger(pid) ? (await readOrEmpty(`/proc/${pid}/cmdline`)).replaceAll("\0", " ") : "";
}

/** When a process began, Unix milliseconds by today's clock; counted from our own start, which a container knows too. */
export function startedMs({ start }: ProcessId): number {
  const ownTicks = Number(identify(process.pid)?.start);
  return Date.now() - performance.now() + ((Number(start) - ownTicks) * 1_000) / TICKS_PER_SEC;
}

/** Whether none of a master's workers goes on. */
export async function hasStopped(master: number): Promise<boolean> {
  const workers = (await Promise.all((await childrenOf(master)).map(readStat))).filter(
    (each) => each !== null,
  );
  return workers.length > 0 && workers.every(({ isStopped }) => isStopped);
}

export type ProcessStat = {
  readonly pid: number;
  readonly name: string;
  readonly parent: number;
  readonly startTicks: number;
  readonly isEnding: boolean;
  /** By SIGSTOP, or a debugger. */
  readonly isStopped: boolean;
};

export async function readStat(pid: number): Promise<ProcessStat | null> {
  if (!Number.isSafeInteger(pid) || pid < 2) return null;
  // The name stands in parentheses and may hold anything, parentheses too.
  const match = /^\d+ \((.*)\) (.*)$/s.exec(await readOrEmpty(`/proc/${pid}/stat`));
  if (match === null) return null;
  const [state = "", parent = "", ...rest] = (match[2] ?? "").split(" ");
  const startTicks = Number(rest[17]);
  return {
    pid,
    name: match[1] ?? "",
    parent: Number(parent),
    startTicks,
    isEnding: ["Z", "X", "x"].includes(state),
    isStopped: ["T", "t"].includes(state),
  };
}

/** Files that are gone, or closed to us, are empty. */
export function readOrEmpty(path: string): Promise<string> {
  return readFile(path, "utf8").catch(() => "");
}
