import { readFileSync } from "node:fs";

/** The IDs of the backup processes that an agent or a coordinator runs now. Linux only. */
export function backupProcessesOf(parent: number): number[] {
  return readProcessFile(parent, `task/${parent}/children`)
    .split(" ")
    .map(Number)
    .filter((pid) => /duck-redis-backup|backup-program/.test(readProcessFile(pid, "cmdline")));
}

/** The peak resident memory so far. 0 only if the process has exited: one that has just started counts as 1 MiB. */
export function peakMebibytesOf(pid: number): number {
  const kibibytes = /VmHWM:\s+(\d+)/.exec(readProcessFile(pid, "status"))?.[1];
  return kibibytes === undefined ? 0 : Math.max(1, Math.round(Number(kibibytes) / 1_024));
}

function readProcessFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, "utf8");
  } catch {
    return "";
  }
}
