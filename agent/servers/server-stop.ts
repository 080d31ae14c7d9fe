/**
 * Stops the processes of a server in order: a start script that handles SIGTERM, the owner of the port, then the rest. A signal
 * to the whole group would reach the server twice through a wrapper that forwards it, and would stop workers and log pipes
 * that the server needs.
 */
import { signalProcesses, stopGroups, waitForExit } from "../../common/process/process-group.js";
import type { ExitWait } from "../../common/process/process-group.js";
import { ancestorsOf, isRunning, executableOf } from "../../common/process/processes.js";
import type { ProcessId, ProcessInfo } from "../../common/process/processes.js";
import { isInForeground } from "./inherited-files.js";
import type { ServerProcesses } from "./server-processes.js";

const SHELL = /^(sh|ash|bash|busybox|dash|ksh|zsh)\b/;
/** These catch SIGTERM only if their script does. Node.js, Go and Java always catch it. */
const INTERPRETER = /^(python|perl)/;
const POLL_MS = 50;
/** A script may signal its server and exit immediately. The server has this long to close its port. */
const AFTER_SCRIPT_MS = 1_000;

export type StopOptions = ExitWait & {
  /** Processes that got SIGTERM from an earlier duck-agent process. They do not get another. */
  readonly signalled: readonly ProcessId[] | undefined;
  readonly onSignalled: (processes: readonly ProcessId[]) => void;
};

/** Stops the server, with SIGKILL after the deadline. Returns the processes that got SIGKILL. */
export async function stopServer(
  server: ServerProcesses,
  request: StopOptions,
): Promise<readonly ProcessInfo[]> {
  const isAbandoned = (): boolean => request.abandon?.aborted === true;
  let signalled = request.signalled ?? [];
  const terminate = (processes: readonly ProcessId[]): void => {
    const unsignalled = without(processes, signalled);
    signalled = [...signalled, ...unsignalled];
    if (unsignalled.length > 0) request.onSignalled(signalled);
    signalProcesses(unsignalled, "SIGTERM");
    signalProcesses(processes, "SIGCONT");
  };
  const members = server.members();
  // A suspended script cannot restart the server, or exit without running its SIGTERM trap.
  const suspend = (wrappers: readonly ProcessId[]): void =>
    signalProcesses(among(members, wrappers).filter(isShell), "SIGSTOP");

  const owners = (await server.portOwners()).filter(({ ignoresTerm }) => !ignoresTerm);
  const wrappers = owners.flatMap(({ pid }) => ancestorsOf(pid));
  const script = stopScriptOf(server.main, members, owners);
  const scriptLineage = script === undefined ? [] : [script, ...ancestorsOf(script.pid)];
  if (script !== undefined) {
    suspend(scriptLineage.slice(1));
    // A shell runs its trap only after its foreground command, such as `sleep` or `tail -f`, has exited.
    terminate([script, ...foregroundOf(script, members)]);
    await waitForScript(script, server, request);
  }
  if (script === undefined || (server.isPortOpen() && !isAbandoned())) {
    suspend(without(wrappers, scriptLineage));
    terminate(owners);
  }
  // A server that an earlier duck-agent process has signalled may have closed its port.
  await waitForExit([...owners, ...without(request.signalled ?? [], scriptLineage)], request);
  if (script !== undefined && !isAbandoned()) {
    // The script may wait for its other programs. The commands of its trap are not among `members`, and can finish.
    terminate(without(members, scriptLineage));
    await waitForExit([script], request);
  }
  if (!isAbandoned()) return stopGroups(server.groups(), request);
  server.resume();
  return [];
}

/** The outermost script that can handle SIGTERM while the server runs. */
function stopScriptOf(
  main: ProcessId,
  members: readonly ProcessInfo[],
  owners: readonly ProcessInfo[],
): ProcessInfo | undefined {
  if (owners.length === 0) return undefined;
  const lineage = owners.flatMap((owner) => [owner, ...ancestorsOf(owner.pid)]);
  return without(among(members, [main, ...lineage]), owners).find(
    (each) =>
      each.catchesTerm &&
      (isShell(each) || INTERPRETER.test(executableOf(each.pid))) &&
      among(foregroundOf(each, members), lineage).length === 0,
  );
}

/** Waits until the script has stopped the server, or evidently will not. Half of the time is kept for the server. */
async function waitForScript(script: ProcessId, server: ServerProcesses, wait: ExitWait): Promise<void> {
  const { clock, abandon } = wait;
  let untilMs = (clock.monotonicMs() + wait.deadlineMs) / 2;
  while (server.isPortOpen() && clock.monotonicMs() < untilMs && abandon?.aborted !== true) {
    if (!isRunning(script)) untilMs = Math.min(untilMs, clock.monotonicMs() + AFTER_SCRIPT_MS);
    await clock.sleep(POLL_MS, abandon);
  }
}

function foregroundOf(script: ProcessId, members: readonly ProcessInfo[]): readonly ProcessInfo[] {
  if (!isShell(script)) return [];
  return members.filter(({ pid, parent }) => parent === script.pid && isInForeground(pid));
}

function isShell({ pid }: ProcessId): boolean {
  return SHELL.test(executableOf(pid));
}

function among<Each extends ProcessId>(processes: readonly Each[], others: readonly ProcessId[]): Each[] {
  return processes.filter(({ pid }) => others.some((other) => other.pid === pid));
}

function without<Each extends ProcessId>(processes: readonly Each[], others: readonly ProcessId[]): Each[] {
  return processes.filter(({ pid }) => others.every((other) => other.pid !== pid));
}
