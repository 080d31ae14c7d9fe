import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";

/** Identifies a process even if its PID is reused later. */
export type ProcessIdentity = {
  readonly pid: number;
  /** Start time in clock ticks since boot. */
  readonly startTicks: number;
};

/** `isForeign` marks a process in another network namespace, whose ports are not this host's. */
type SocketHolder = ProcessIdentity & { readonly isForeign: boolean };

/** The kernel's PF_EXITING flag: the process is exiting but not yet a zombie. */
const EXITING = 0x4;
/** How long a scan may block the event loop before it yields. */
const SLICE_MS = 2;

/** Reads /proc/PID/stat. Null if the process does not exist. Throws if the file is unreadable. */
function readStat(pid: number): { readonly isExiting: boolean; readonly startTicks: number } | null {
  let text: string;
  try {
    text = readFileSync(`/proc/${pid}/stat`, "latin1");
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ESRCH") return null;
    throw thrown;
  }
  return parseStat(text);
}

/** Parses /proc/PID/stat. The process name may contain anything, so fields are counted from its end. */
export function parseStat(text: string): { readonly isExiting: boolean; readonly startTicks: number } {
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const state = fields[0] ?? "";
  const isExiting = state === "Z" || state === "X" || state === "x" || (Number(fields[6]) & EXITING) !== 0;
  return { isExiting, startTicks: Number(fields[19]) };
}

/** Whether the process is gone, exiting or a zombie, or its PID was reused. False if that is unreadable. */
export function hasExited(process: ProcessIdentity): boolean {
  try {
    const stat = readStat(process.pid);
    return stat === null || stat.isExiting || stat.startTicks !== process.startTicks;
  } catch {
    return false;
  }
}

/** Finds the processes that hold these sockets, by inode. Scans all accessible processes in short slices. */
export async function findSocketHolders(
  inodes: ReadonlySet<string>,
  signal: AbortSignal,
  pids: readonly string[] = tryReadDir("/proc"),
): Promise<ReadonlyMap<string, readonly SocketHolder[]>> {
  const holders = new Map<string, SocketHolder[]>();
  const ownNetwork = tryReadLink("/proc/self/ns/net");
  let sliceEndMs = performance.now() + SLICE_MS;
  for (const pid of pids) {
    if (!/^\d+$/.test(pid)) continue;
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

function describeHolder(pid: number, ownNetwork: string | null): SocketHolder | null {
  try {
    const stat = readStat(pid);
    if (stat === null) return null;
    const network = tryReadLink(`/proc/${pid}/ns/net`);
    const isForeign = network !== null && ownNetwork !== null && network !== ownNetwork;
    return { pid, startTicks: stat.startTicks, isForeign };
  } catch {
    return null;
  }
}

function socketInode(link: string | null): string | null {
  return link !== null && link.startsWith("socket:[") ? link.slice(8, -1) : null;
}

/** Lists a directory in /proc. Empty if its process has exited or belongs to another user. */
function tryReadDir(path: string): readonly string[] {
  try {
    return readdirSync(path);
  } catch {
    return [];
  }
}

function tryReadLink(path: string): string | null {
  try {
    return readlinkSync(path);
  } catch {
    return null;
  }
}
