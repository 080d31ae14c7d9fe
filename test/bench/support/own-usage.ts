import { readFileSync } from "node:fs";

/** The CPU time of all threads of this process, which includes garbage collection and compilation. */
export function ownCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** The peak resident memory. `resourceUsage().maxRSS` would include the peak of the parent process. */
export function ownPeakMegabytes(): number {
  return Number(/VmHWM:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8"))?.[1]) / 1_024;
}
