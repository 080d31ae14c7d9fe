/** Stops process groups: SIGTERM, a wait for every member, then SIGKILL. Shared by commands and supervised servers. */
import type { Clock } from "../async/clock.js";
import { isRunning, listProcesses } from "./processes.js";
import type { ProcessId, ProcessInfo } from "./processes.js";
import { tryOr } from "../errors.js";

const POLL_MS = 20;
/** How long to wait after SIGKILL: a process keeps its ports until the kernel has freed its memory. */
const KILL_WAIT_MS = 1_000;

export type ExitWait = {
  readonly clock: Clock;
  /** When to stop waiting, on the monotonic clock. */
  readonly deadlineMs: number;
  /** Ends the wait early. Nothing is killed then. */
  readonly abandon?: AbortSignal | undefined;
  /** The polling interval of `waitForExit`. Default: `POLL_MS`. */
  readonly pollMs?: number;
};

/**
 * Stops the groups and waits for every member, because a wrapper script usually exits long before its program.
 * @returns The processes that were still running at the deadline and got SIGKILL.
 */
export async function stopGroups(all: readonly number[], wait: ExitWait): Promise<readonly ProcessInfo[]> {
  const { clock, abandon } = wait;
  let groups = all;
  signalGroups(groups, "SIGTERM");
  // A suspended process handles no signal until it continues.
  signalGroups(groups, "SIGCONT");
  // Most groups are gone after the first pause, which saves reading the process table.
  let members: readonly ProcessInfo[] = [];
  do {
    await clock.sleep(POLL_MS, abandon);
    // The number of a group that has exited can be reused while we wait for the others.
    groups = groups.filter((group) => signalGroups([group], 0));
    if (groups.length === 0) return [];
    if (members.some(isRunning)) continue;
    const table = listProcesses();
    members = table.filter(({ group }) => groups.includes(group));
    // Only zombies are left. Without /proc the list is empty, and signal 0 is the only test.
    if (members.length === 0 && table.length > 0) break;
  } while (isWaiting(wait));
  if (abandon?.aborted === true) return [];
  const killed = listProcesses().filter(({ group }) => groups.includes(group));
  signalGroups(groups, "SIGKILL");
  await waitForExit(killed, { clock, deadlineMs: clock.monotonicMs() + KILL_WAIT_MS });
  return killed;
}

/** @returns Whether all of the processes have exited. */
export async function waitForExit(all: readonly ProcessId[], wait: ExitWait): Promise<boolean> {
  while (all.some(isRunning) && isWaiting(wait)) await wait.clock.sleep(wait.pollMs ?? POLL_MS, wait.abandon);
  return !all.some(isRunning);
}

function isWaiting({ clock, deadlineMs, abandon }: ExitWait): boolean {
  return abandon?.aborted !== true && clock.monotonicMs() < deadlineMs;
}

/** @returns Whether any group received the signal. */
export function signalGroups(groups: readonly number[], signal: NodeJS.Signals | 0): boolean {
  // To kill(2), -1 means every process and 0 means our own group.
  return groups.filter((group) => group > 1 && send(-group, signal)).length > 0;
}

export function signalProcesses(processes: readonly ProcessId[], signal: NodeJS.Signals): void {
  for (const { pid } of processes.filter(isRunning)) send(pid, signal);
}

function send(target: number, signal: NodeJS.Signals | 0): boolean {
  // Fails if the target has exited, or belongs to another user.
  return tryOr(() => process.kill(target, signal), false);
}
