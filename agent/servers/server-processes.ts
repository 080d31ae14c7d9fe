/**
 * Finds the processes of a supervised server. The command that we start is often not the server itself: it can be a wrapper
 * such as `npm start`, or a launcher that exits after it has forked a daemon. Only a process that provably descends from the
 * command counts. Owning the port proves nothing, because another program can take it.
 */
import { findSocketHolders } from "../../common/process/proc-pid.js";
import { readListeners } from "../../common/process/proc-net.js";
import { signalGroups } from "../../common/process/process-group.js";
import {
  ancestorsOf,
  hasEnvVariable,
  isRunning,
  listProcesses,
  readProcess,
} from "../../common/process/processes.js";
import type { ProcessId, ProcessInfo } from "../../common/process/processes.js";
import { holdsMarker } from "./inherited-files.js";

/** Set in the server's environment. It identifies the descendants that start a session of their own. */
export const MARKER_VARIABLE = "DUCK_SUPERVISED";

const NEVER_ABORTED = new AbortController().signal;

export type ServerIdentity = {
  readonly main: ProcessId;
  /** The process that owned the port when the server became ready. */
  readonly listener: ProcessId | undefined;
  readonly port: number;
  /** The random ID that the server's processes inherit. Undefined if an older version started the server. */
  readonly marker: string | undefined;
};

export class ServerProcesses {
  /** The command, or the daemon that it forked. The server counts as exited when this process exits. */
  main: ProcessId;
  listener: ProcessId | undefined;
  readonly #port: number;
  readonly #marker: string | undefined;
  /** The last known session of `main`, which still identifies its children after it has exited. */
  #session: number;

  constructor({ main, listener, port, marker }: ServerIdentity) {
    this.main = main;
    this.listener = listener;
    this.#port = port;
    this.#marker = marker;
    this.#session = readProcess(main.pid)?.session ?? main.pid;
  }

  isRunning(): boolean {
    const session = readProcess(this.main.pid)?.session;
    if (!isRunning(this.main)) return false;
    this.#session = session ?? this.#session;
    return true;
  }

  /** Scans /proc for all processes of the server, oldest first. */
  members(): readonly ProcessInfo[] {
    const all = listProcesses().toSorted(
      (left, right) => Number(left.start) - Number(right.start) || left.pid - right.pid,
    );
    const known = [this.main, this.listener ?? this.main].filter(isRunning).map(({ pid }) => pid);
    const marked = all.filter(({ pid }) => known.includes(pid) || this.#isMarked(pid));
    const sessions = new Set([...this.#ownSession(), ...marked.map(({ session }) => session)]);
    sessions.delete(readProcess(process.pid)?.session ?? 0);
    const pids = new Set<number>();
    for (const { pid, parent, session } of all) if (sessions.has(session) || pids.has(parent)) pids.add(pid);
    return all.filter(({ pid }) => pids.has(pid));
  }

  groups(): readonly number[] {
    // Without /proc, only the server's session ID is known, which is also its first process group.
    return [...new Set([...this.#ownSession(), ...this.members().map(({ group }) => group)])];
  }

  /** Sends SIGCONT to the scripts that an interrupted stop left suspended. */
  resume(): void {
    signalGroups(this.groups(), "SIGCONT");
  }

  /** The members that listen on the port, without the workers that inherited the socket from one of them. */
  async portOwners(): Promise<readonly ProcessInfo[]> {
    const inodes = this.#readSocketInodes();
    if (inodes.size === 0) return [];
    const members = this.members();
    const pids = members.map(({ pid }) => String(pid));
    const holders = new Set(
      [...(await findSocketHolders(inodes, NEVER_ABORTED, pids)).values()].flat().map(({ pid }) => pid),
    );
    return members.filter(
      ({ pid }) => holders.has(pid) && !ancestorsOf(pid).some((ancestor) => holders.has(ancestor.pid)),
    );
  }

  isPortOpen(): boolean {
    return this.#readSocketInodes().size > 0;
  }

  #readSocketInodes(): ReadonlySet<string> {
    const sockets = readListeners(false).filter(({ port }) => port === this.#port);
    return new Set(sockets.map(({ inode }) => inode));
  }

  #isMarked(pid: number): boolean {
    const marker = this.#marker;
    return marker !== undefined && (holdsMarker(pid, marker) || hasEnvVariable(pid, MARKER_VARIABLE, marker));
  }

  /** The server's session ID as a list, which is empty if a newer process has reused the ID. */
  #ownSession(): readonly number[] {
    const leader = readProcess(this.#session);
    return leader !== null && Number(leader.start) > Number(this.main.start) ? [] : [this.#session];
  }
}
