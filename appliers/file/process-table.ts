import { readFile } from "node:fs/promises";

import { identify } from "../../common/daemon/processes.js";
import type { ProcessId } from "../../common/daemon/processes.js";

/*
 * Proxies as the process table shows them: what proves a reload where a proxy cannot be asked. Linux; elsewhere, or
 * where /proc is closed to us, nothing is known.
 */

/** Start times in seconds are rounded on both sides. */
const START_TOLERANCE_SEC = 2;
/**
 * A worker tells when its master began to load, and is forked when that is done: 10,000 servers take 2.5 s, and a worker
 * that stands still is waited for a second.
 */
const LOADING_MAX_SEC = 30;
/** Linux counts process times in hundredths for everybody, whatever the kernel uses inside. */
const TICKS_PER_SEC = 100;

/**
 * The master of a worker that was seen over a socket (`pid@start`, start in seconds since 1970); null when
 * that is no process of this host: a HAProxy in a container has numbers of its own.
 */
export async function masterOf(worker: string | null): Promise<ProcessId | null> {
  const found = await seenOf(worker);
  const master = found === null ? null : await readStat(found.parent);
  // Without master-worker mode the parent is the init process, or a shell.
  return master === null || master.name !== found?.name ? null : identify(master.pid);
}

/** The worker itself; null as above. */
export async function processOf(worker: string | null): Promise<ProcessId | null> {
  const found = await seenOf(worker);
  return found === null ? null : identify(found.pid);
}

async function seenOf(worker: string | null): Promise<Stat | null> {
  const [pid = "", startSec = ""] = worker?.split("@") ?? [];
  const found = await readStat(Number(pid));
  if (found === null || startSec === "") return null;
  const bootSec = Number(/^btime (\d+)$/m.exec(await textOf("/proc/stat"))?.[1]);
  const laterSec = bootSec + found.startTicks / TICKS_PER_SEC - Number(startSec);
  return laterSec >= -START_TOLERANCE_SEC && laterSec <= LOADING_MAX_SEC ? found : null;
}

/** The master in a pid file's first line; null when there is none. */
export async function masterInPidFile(path: string): Promise<ProcessId | null> {
  return identify(pidIn(await textOf(path)));
}

/** The process id that a pid file begins with; NaN when it holds none. A master may list its workers behind itself. */
export function pidIn(text: string): number {
  return Number(/^\s*(\d+)/.exec(text)?.[1]);
}

export async function childrenOf(pid: number): Promise<readonly number[]> {
  const children = (await textOf(`/proc/${pid}/task/${pid}/children`)).split(" ");
  return children.filter((child) => child !== "").map(Number);
}

/** What a process calls itself, its arguments too; empty when there is none. */
export async function commandOf(pid: number): Promise<string> {
  return Number.isSafeInteger(pid) ? (await textOf(`/proc/${pid}/cmdline`)).replaceAll("\0", " ") : "";
}

/** When a process began, Unix milliseconds by today's clock; counted from our own start, which a container knows too. */
export function startedMs({ start }: ProcessId): number {
  const ownTicks = Number(identify(process.pid)?.start);
  return Date.now() - performance.now() + ((Number(start) - ownTicks) * 1_000) / TICKS_PER_SEC;
}

/**
 * A worker that stands still while another takes its place does not hear that it is to end: it keeps its ports, and whoever
 * the kernel sends there waits for ever. Lets the others of a worker's master go on.
 * @param worker `pid@start`, as above
 * @returns process ids of those that are not ours to wake
 */
export async function wakeReplaced(worker: string | null): Promise<readonly number[]> {
  const newest = await seenOf(worker);
  if (newest === null) return [];
  const others = await Promise.all((await childrenOf(newest.parent)).map(readStat));
  return others.flatMap((other) => {
    const isReplaced = other?.name === newest.name && other.pid !== newest.pid;
    if (!isReplaced || !other.isStopped) return [];
    try {
      process.kill(other.pid, "SIGCONT");
      return [];
    } catch {
      return [other.pid];
    }
  });
}

/** Whether none of a master's workers goes on. */
export async function hasStopped(master: number): Promise<boolean> {
  const workers = (await Promise.all((await childrenOf(master)).map(readStat))).filter(
    (each) => each !== null,
  );
  return workers.length > 0 && workers.every(({ isStopped }) => isStopped);
}

/** Identity of a master's newest worker; null when it has none. */
export async function newestWorkerOf(master: ProcessId): Promise<string | null> {
  const own = await readStat(master.pid);
  const found = await Promise.all((await childrenOf(master.pid)).map(readStat));
  const workers = found
    .filter((child) => child !== null && child.name === own?.name && !child.isEnding)
    .sort((left, right) => (right?.startTicks ?? 0) - (left?.startTicks ?? 0));
  const [newest] = workers;
  return newest === undefined || newest === null ? null : `process ${newest.pid} ${newest.startTicks}`;
}

type Stat = {
  readonly pid: number;
  readonly name: string;
  readonly parent: number;
  readonly startTicks: number;
  readonly isEnding: boolean;
  /** By SIGSTOP, or a debugger. */
  readonly isStopped: boolean;
};

async function readStat(pid: number): Promise<Stat | null> {
  if (!Number.isSafeInteger(pid) || pid < 2) return null;
  // The name stands in parentheses and may hold anything, parentheses too.
  const match = /^\d+ \((.*)\) (.*)$/s.exec(await textOf(`/proc/${pid}/stat`));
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
function textOf(path: string): Promise<string> {
  return readFile(path, "utf8").catch(() => "");
}
