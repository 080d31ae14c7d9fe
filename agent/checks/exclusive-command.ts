/** Runs the commands of `exec` checks, each at most once at a time. */
import { setTimeout as sleep } from "node:timers/promises";
import { untilAborted } from "../../common/async/any-signal.js";
import { backoffMs } from "../../common/async/backoff.js";
import { systemClock } from "../../common/async/clock.js";
import { signalGroups, stopGroups, waitForExit } from "../../common/process/process-group.js";
import { isRunning, listProcesses, readProcess, type ProcessInfo } from "../../common/process/processes.js";
import { runCommand, type CommandOutcome, type CommandRequest } from "../../common/process/run-command.js";

export type ExclusiveRequest = Omit<CommandRequest, "onStarted" | "killsBackground"> & {
  readonly signal: AbortSignal;
  readonly killAfterMs: number;
};

/** `blocked`: the signal aborted while the processes of an earlier run were still being stopped. */
export type ExclusiveOutcome =
  | CommandOutcome
  | { readonly kind: "blocked"; readonly pids: readonly number[] };

type Execution = {
  readonly commandLine: string;
  /** Resolves once the command has exited and, after an abort, all of its processes. */
  readonly ended: Promise<CommandOutcome>;
  /** The command's pid, which is also its process group and session. */
  readonly pid: number;
  /** The processes that ran when the command was aborted. */
  stopping: readonly ProcessInfo[];
};

const ABORTED: CommandOutcome = { kind: "aborted", output: "", durationMs: 0 };
/** The poll interval for a process that survives SIGKILL: it is blocked in the kernel, or belongs to another user. */
const SURVIVOR_POLL = { firstMs: 1, maxMs: 250 };

/** Shared by the whole process, because a reload, a probe and `duckctl checks run` each create a check of their own. */
const executions = new Map<string, Execution>();

// The timer for SIGKILL would not outlive this process.
process.once("exit", () => {
  for (const { pid, stopping } of executions.values()) signalGroups([pid, ...groupsOf(stopping)], "SIGKILL");
});

/**
 * Runs a command, unless one with the same key is running: then it shares that result, or waits for those processes
 * to exit. Resolves as soon as the signal aborts, and stops its processes in the background. Never rejects.
 */
export async function runExclusively(key: string, request: ExclusiveRequest): Promise<ExclusiveOutcome> {
  const { signal } = request;
  const commandLine = JSON.stringify([request.file, request.args]);
  for (let other = executions.get(key); other !== undefined; other = executions.get(key)) {
    const outcome = await Promise.race([other.ended, untilAborted(signal)]);
    if (outcome === null)
      return other.stopping.length === 0
        ? ABORTED
        : { kind: "blocked", pids: other.stopping.filter(isRunning).map(({ pid }) => pid) };
    if (outcome.kind !== "aborted" && other.commandLine === commandLine) return outcome;
  }
  if (signal.aborted) return ABORTED;
  return (await Promise.race([start(key, commandLine, request), untilAborted(signal)])) ?? ABORTED;
}

function start(key: string, commandLine: string, request: ExclusiveRequest): Promise<CommandOutcome> {
  const { signal, killAfterMs } = request;
  let pid = 0;
  let stopped: Promise<void> | null = null;
  const onAbort = (): void => {
    if (pid === 0) return;
    // A child that starts while the process table is read would be missed. `runCommand` resumes the group.
    signalGroups([pid], "SIGSTOP");
    execution.stopping = processesOf(pid);
    stopped = stop(execution, killAfterMs);
  };
  // Before the listener of `runCommand`, whose SIGTERM would cut the children off from their parents.
  signal.addEventListener("abort", onAbort, { once: true });
  const exited = runCommand({ ...request, killsBackground: true, onStarted: (started) => (pid = started) });
  const ended = exited.then(async (outcome) => {
    signal.removeEventListener("abort", onAbort);
    if (stopped !== null) await stopped;
    executions.delete(key);
    return outcome;
  });
  const execution: Execution = { commandLine, ended, pid, stopping: [] };
  executions.set(key, execution);
  return exited;
}

/** `runCommand` stops the command's own group. Programs such as `timeout` and `setsid` move to another one. */
async function stop({ pid, stopping }: Execution, killAfterMs: number): Promise<void> {
  const wait = { clock: systemClock, deadlineMs: systemClock.monotonicMs() + killAfterMs };
  const groups = groupsOf(stopping).filter((group) => group !== pid);
  if (groups.length > 0) await stopGroups(groups, wait);
  await waitForExit(stopping, wait);
  for (let attempt = 1; stopping.some(isRunning); attempt++) {
    signalGroups(groupsOf(stopping), "SIGKILL");
    await sleep(backoffMs(SURVIVOR_POLL, attempt), undefined, { ref: false });
  }
}

/** A process can change its group at any time, so the groups are read again for each signal. */
function groupsOf(processes: readonly ProcessInfo[]): readonly number[] {
  return [...new Set(processes.filter(isRunning).flatMap(({ pid }) => readProcess(pid)?.group ?? []))];
}

/** The processes in a command's session, and their descendants. */
function processesOf(session: number): readonly ProcessInfo[] {
  const table = listProcesses();
  const found = new Set(table.filter((each) => each.session === session));
  for (const { pid } of found) for (const each of table) if (each.parent === pid) found.add(each);
  return [...found];
}
