/** Finds and kills the processes that a test run left behind. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";

/** The environment variable that marks every process of a test run, including daemons and their children. */
export const RUN_VARIABLE = "DUCK_TEST_RUN";

/** A mark for one part of this run. It starts with the run's mark, so its processes also belong to the whole run. */
export function markOf(part: string): string {
  return `${process.env[RUN_VARIABLE] ?? ""}:${part}`;
}

/**
 * Kills every process with this run's mark, by pid, and waits until none is left.
 * @param folder The run's own folder. A Redis daemon has neither the mark nor a parent, but it works there.
 */
export async function endProcessesOf(run: string, folder?: string): Promise<void> {
  for (;;) {
    const pids = processesOf(run, folder);
    if (pids.length === 0) return;
    for (const pid of pids) killIfRunning(pid);
    await delay(20);
  }
}

/** @param pid A negative one names a process group. */
export function killIfRunning(pid: number, signal: NodeJS.Signals = "SIGKILL"): void {
  try {
    process.kill(pid, signal);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "ESRCH") throw thrown;
  }
}

/** The processes with the mark, and their descendants, because Redis overwrites its environment with its title. */
export function processesOf(run: string, folder?: string): readonly number[] {
  const all = readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
    .map((name) => ({ pid: Number(name), parent: parentOf(Number(name)) }));
  const belongs = (pid: number): boolean =>
    markIn(environmentOf(pid))?.startsWith(run) === true || (folder !== undefined && worksIn(pid, folder));
  const found = new Set(all.map(({ pid }) => pid).filter(belongs));
  let size: number;
  do {
    size = found.size;
    for (const { pid, parent } of all) if (parent !== null && found.has(parent)) found.add(pid);
  } while (found.size > size);
  return [...found];
}

/** Null if the process has exited or is a zombie. */
function parentOf(pid: number): number | null {
  try {
    const [state, parent] = readFileSync(`/proc/${pid}/stat`, "utf8")
      .replace(/^.*\) /s, "")
      .split(" ");
    return state === "Z" ? null : Number(parent);
  } catch {
    return null;
  }
}

function worksIn(pid: number, folder: string): boolean {
  try {
    return `${readlinkSync(`/proc/${pid}/cwd`)}/`.startsWith(`${folder}/`);
  } catch {
    return false;
  }
}

function markIn(environment: readonly string[]): string | undefined {
  const start = `${RUN_VARIABLE}=`;
  return environment.find((each) => each.startsWith(start))?.slice(start.length);
}

/** Empty for a zombie, which therefore counts as exited. */
function environmentOf(pid: number): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
  } catch {
    return [];
  }
}
