import { readFileSync } from "node:fs";

/** The IDs of the backup processes that an agent or a coordinator runs now. Linux only. */
export function backupProcessesOf(parent: number): number[] {
  return readProcessFile(parent, `task/${parent}/children`)
    .split(" ")
    .map(Number)
    .filter((pid) => /duck-redis-backup|backup-program/.test(readProcessFile(pid, "cmdline")));
}

/** The peak resident memory so far. 0 if the process has exited. */
export function peakMebibytesOf(pid: number): number {
  return Math.round(Number(/VmHWM:\s+(\d+)/.exec(readProcessFile(pid, "status"))?.[1] ?? 0) / 1_024);
}

function readProcessFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, "utf8");
  } catch {
    return "";
  }
}
