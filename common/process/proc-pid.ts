import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { hasCode, tryOr } from "../errors.js";

/** Identifies a process even if its PID is reused later. */
export type ProcessIdentity = {
  readonly pid: number;
  /** Start time in clock ticks since boot. */
  readonly startTicks: number;
};

/** `isForeign` marks a process in another network namespace, whose ports are not this host's. */
type SocketHolder = ProcessIdentity & { readonly isForeign: boolean };

type ProcessStat = {
  readonly isExiting: boolean;
  /** All threads have exited. Until then, the sockets of an exiting process may accept connections. */
  readonly isFinished: boolean;
  readonly isKernelThread: boolean;
  readonly startTicks: number;
};

/** The kernel's PF_EXITING flag: the process is exiting but not yet a zombie. */
const EXITING = 0x4;
/** The kernel's PF_KTHREAD flag. */
const KERNEL_THREAD = 0x20_00_00;
/** How long a scan may block the event loop before it yields. */
const SLICE_MS = 2;

/** Reads /proc/PID/stat. Null if the process does not exist. Throws if the file is unreadable. */
function readStat(pid: number): ProcessStat | null {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, "latin1"));
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT") || hasCode(thrown, "ESRCH")) return null;
    throw thrown;
  }
}

/** Parses /proc/PID/stat. The process name may contain anything, so fields are counted from its end. */
export function parseStat(text: string): ProcessStat {
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const isZombie = ["Z", "X", "x"].includes(fields[0] ?? "");
  const flags = Number(fields[6]);
  const threadCount = Number(fields[17]);
  return {
    isExiting: isZombie || (flags & EXITING) !== 0,
    isFinished: isZombie && threadCount <= 1,
    isKernelThread: (flags & KERNEL_THREAD) !== 0,
    startTicks: Number(fields[19]),
  };
}

/** Whether the process is gone, exiting or a zombie, or its PID was reused. False if that is unreadable. */
export function hasExited(process: ProcessIdentity): boolean {
  return tryOr(() => statOf(process)?.isExiting ?? true, false);
}

/** Like `hasExited`, but false until the exit is complete. */
export function hasClosedFiles(process: ProcessIdentity): boolean {
  return tryOr(() => statOf(process)?.isFinished ?? true, false);
}

function statOf({ pid, startTicks }: ProcessIdentity): ProcessStat | null {
  const stat = readStat(pid);
  return stat?.startTicks === startTicks ? stat : null;
}

/** Finds the processes that hold these sockets, by inode. Scans all accessible processes in short slices. */
export async function findSocketHolders(
  inodes: ReadonlySet<string>,
  signal: AbortSignal,
  pids: readonly string[] = listPids(),
): Promise<ReadonlyMap<string, readonly SocketHolder[]>> {
  const holders = new Map<string, SocketHolder[]>();
  if (inodes.size === 0) return holders;
  const ownNetwork = tryReadLink("/proc/self/ns/net");
  let sliceEndMs = performance.now() + SLICE_MS;
  for (const pid of pids) {
    const found = new Set<string>();
    for (const fd of tryReadDir(`/proc/${pid}/fd`)) {
      const inode = socketInode(tryReadLink(`/proc/${pid}/fd/${fd}`));
      if (inode !== null && inodes.has(inode)) found.add(inode);
      if (performance.now() < sliceEndMs) continue;
      await nextTurn();
      if (signal.aborted) return new Map();
      sliceEndMs = performance.now() + SLICE_MS;
    }
    if (found.size === 0) continue;
    const holder = describeHolder(Number(pid), ownNetwork);
    if (holder === null) continue;
    for (const inode of found) holders.set(inode, [...(holders.get(inode) ?? []), holder]);
  }
  return holders;
}

/** Finds the processes of these users whose sockets this process may not inspect, by user ID. */
export async function findOpaqueProcesses(
  uids: ReadonlySet<number>,
): Promise<ReadonlyMap<number, readonly ProcessIdentity[]>> {
  const byUser = new Map<number, ProcessIdentity[]>([...uids].map((uid) => [uid, []]));
  for (const pid of uids.size === 0 ? [] : listPids()) {
    await nextTurn();
    const found = tryOr(() => byUser.get(statSync(`/proc/${pid}`).uid), undefined);
    if (found === undefined || tryReadLink(`/proc/${pid}/ns/net`) !== null) continue;
    const stat = tryOr(() => readStat(Number(pid)), null);
    if (stat === null || stat.isKernelThread || stat.isFinished) continue;
    found.push({ pid: Number(pid), startTicks: stat.startTicks });
  }
  return byUser;
}

function describeHolder(pid: number, ownNetwork: string | null): SocketHolder | null {
  const stat = tryOr(() => readStat(pid), null);
  if (stat === null) return null;
  const network = tryReadLink(`/proc/${pid}/ns/net`);
  const isForeign = network !== null && ownNetwork !== null && network !== ownNetwork;
  return { pid, startTicks: stat.startTicks, isForeign };
}

function listPids(): readonly string[] {
  return tryReadDir("/proc").filter((name) => /^\d+$/.test(name));
}

function socketInode(link: string | null): string | null {
  return link !== null && link.startsWith("socket:[") ? link.slice(8, -1) : null;
}

/** Lists a directory in /proc. Empty if its process has exited or belongs to another user. */
function tryReadDir(path: string): readonly string[] {
  return tryOr(() => readdirSync(path), []);
}

function tryReadLink(path: string): string | null {
  return tryOr(() => readlinkSync(path), null);
}
