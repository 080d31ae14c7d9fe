/**
 * Finds and stops the processes of a supervised server. The command that we start is often not the server itself: it can
 * be a wrapper such as `npm start`, or a launcher that exits after it has forked a daemon.
 */
import { findHolders } from "../../checks/schedule/proc-pid.js";
import { readListeners } from "../../checks/schedule/proc-net.js";
import { signalGroups, signalProcesses, stopGroups, waitForExit } from "../../common/daemon/process-group.js";
import type { ExitWait } from "../../common/daemon/process-group.js";
import {
  ancestorsOf,
  cgroupOf,
  hasVariable,
  isRunning,
  listProcesses,
  programOf,
  readProcess,
} from "../../common/daemon/processes.js";
import type { ProcessId, ProcessInfo } from "../../common/daemon/processes.js";

/** Set in the server's environment. It identifies the descendants that start a session of their own. */
export const MARKER_VARIABLE = "DUCK_SUPERVISED";

const SHELLS: ReadonlySet<string> = new Set(["sh", "ash", "bash", "busybox", "dash", "ksh", "zsh"]);
const NEVER = new AbortController().signal;

export type ServerIdentity = {
  readonly main: ProcessId;
  /** The process that owned the port when the server became ready. */
  readonly listener: ProcessId | undefined;
  readonly port: number;
  /** The value of `MARKER_VARIABLE`, unique on this host. */
  readonly marker: string;
};

export type ServerStop = ExitWait & {
  /** Processes that got SIGTERM from an earlier duck-agent process. They do not get another. */
  readonly signalled: readonly ProcessId[] | undefined;
  readonly onSignalled: (processes: readonly ProcessId[]) => void;
};

export class ServerProcesses {
  /** The server has exited when this process has: the command, or the daemon that it left. */
  main: ProcessId;
  listener: ProcessId | undefined;
  readonly #port: number;
  readonly #marker: string;
  /** No process of the server is older. Clock ticks since boot. */
  readonly #startTicks: number;
  /** The last known session of `main`, which still identifies its children after it has exited. */
  #session: number;

  constructor({ main, listener, port, marker }: ServerIdentity) {
    this.main = main;
    this.listener = listener;
    this.#port = port;
    this.#marker = marker;
    this.#startTicks = Number(main.start);
    this.#session = readProcess(main.pid)?.session ?? main.pid;
  }

  isRunning(): boolean {
    const session = readProcess(this.main.pid)?.session;
    if (!isRunning(this.main)) return false;
    this.#session = session ?? this.#session;
    return true;
  }

  /** Oldest first. */
  members(): readonly ProcessInfo[] {
    const all = listProcesses();
    const known = [this.main, this.listener ?? this.main].filter(isRunning).map(({ pid }) => pid);
    const marked = all.filter(
      ({ pid }) => known.includes(pid) || hasVariable(pid, MARKER_VARIABLE, this.#marker),
    );
    const sessions = new Set([this.#session, ...marked.map(({ session }) => session)]);
    sessions.delete(readProcess(process.pid)?.session ?? 0);
    return all
      .filter(({ session }) => sessions.has(session))
      .sort((left, right) => Number(left.start) - Number(right.start) || left.pid - right.pid);
  }

  /** The process of this server that owns its port. Another program that took the port is not returned. */
  async findListener(): Promise<ProcessInfo | undefined> {
    const members = new Set(this.members().map(({ pid }) => pid));
    const all = listProcesses();
    const older = all.filter(({ start }) => Number(start) < this.#startTicks);
    const olderSessions = new Set(older.map(({ session }) => session));
    const recent = all.filter(({ pid, session }) => members.has(pid) || !olderSessions.has(session));
    return (await this.#portOwners(recent)).find(
      (owner) => [owner, ...ancestorsOf(owner.pid)].some(({ pid }) => members.has(pid)) || isOwnDaemon(owner),
    );
  }

  /**
   * Signals the owner of the port first, and the other processes once it has exited. A signal to the whole group would
   * reach the server twice through a wrapper that forwards it, and would stop workers and log pipes that the server needs.
   * @returns The processes that got SIGKILL.
   */
  async stop(request: ServerStop): Promise<readonly ProcessInfo[]> {
    const members = this.members();
    const owners = request.signalled ?? (await this.#portOwners(members)).filter((each) => !each.ignoresTerm);
    const wrappers = new Set(
      owners.filter(isRunning).flatMap(({ pid }) => ancestorsOf(pid).map((each) => each.pid)),
    );
    // A suspended script cannot restart the server, or exit without running its SIGTERM trap.
    const scripts = members.filter(({ pid }) => wrappers.has(pid) && SHELLS.has(programOf(pid)));
    if (request.signalled === undefined && owners.length > 0) request.onSignalled(owners);
    signalProcesses(scripts, "SIGSTOP");
    if (request.signalled === undefined) signalProcesses(owners, "SIGTERM");
    signalProcesses(owners, "SIGCONT");
    await waitForExit(owners, request);
    if (request.abandon?.aborted !== true) return stopGroups(this.#groups(), request);
    this.resume();
    return [];
  }

  /** Continues the scripts that an interrupted `stop` left suspended. */
  resume(): void {
    signalGroups(this.#groups(), "SIGCONT");
  }

  #groups(): readonly number[] {
    // The first entry is all that is known without /proc.
    return [...new Set([this.#session, ...this.members().map(({ group }) => group)])];
  }

  /** The candidates that listen on the port, without the workers that inherited the socket from one of them. */
  async #portOwners(candidates: readonly ProcessInfo[]): Promise<readonly ProcessInfo[]> {
    const sockets = readListeners(false).filter(({ port }) => port === this.#port);
    if (sockets.length === 0) return [];
    const inodes = new Set(sockets.map(({ inode }) => inode));
    const pids = candidates.map(({ pid }) => String(pid));
    const holders = new Set(
      [...(await findHolders(inodes, NEVER, pids)).values()].flat().map(({ pid }) => pid),
    );
    return candidates.filter(
      ({ pid }) => holders.has(pid) && !ancestorsOf(pid).some((ancestor) => holders.has(ancestor.pid)),
    );
  }
}

/**
 * Redis and nginx overwrite their environment, and with it the marker. A process in a new session on our port is our daemon
 * if an init process has adopted it and it is in our control group, unlike another service or a container.
 */
function isOwnDaemon({ pid, parent }: ProcessInfo): boolean {
  const isOrphan = parent === 1 || ancestorsOf(process.pid).some((ancestor) => ancestor.pid === parent);
  return isOrphan && cgroupOf(pid) === cgroupOf(process.pid);
}
