import { readFileSync, readdirSync } from "node:fs";

/** A process's total CPU time and current resident memory. */
export type ProcessUsage = {
  /** User and system time of all threads, with a resolution of 10 ms. */
  readonly cpuMs: number;
  readonly rssMb: number;
  /** RSS without the program files, which processes share. */
  readonly privateMb: number;
};

/** The kernel's USER_HZ: 100 on every Linux that Node runs on. */
const TICK_MS = 10;

/** @throws Error when there is no such process. */
export function usageOf(pid: number): ProcessUsage {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The command name is in parentheses and may contain spaces. The text after it starts with the third field.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const ticks = Number(fields[11]) + Number(fields[12]);
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const megabytes = (line: RegExp): number => Number(line.exec(status)?.[1] ?? Number.NaN) / 1_024;
  return {
    cpuMs: ticks * TICK_MS,
    rssMb: megabytes(/^VmRSS:\s+(\d+)/m),
    privateMb: megabytes(/^RssAnon:\s+(\d+)/m),
  };
}

export function usageOfAll(pids: readonly number[]): ProcessUsage {
  const each = pids.map(usageOf);
  return {
    cpuMs: each.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    rssMb: each.reduce((sum, { rssMb }) => sum + rssMb, 0),
    privateMb: each.reduce((sum, { privateMb }) => sum + privateMb, 0),
  };
}

/** A process and its children, such as a HAProxy master and its workers. */
export function familyOf(pid: number): readonly number[] {
  const children = readdirSync("/proc").filter((name) => {
    if (!/^\d+$/.test(name)) return false;
    try {
      const stat = readFileSync(`/proc/${name}/stat`, "utf8");
      return Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[1]) === pid;
    } catch {
      return false;
    }
  });
  return [pid, ...children.map(Number)];
}

/** CPU time of all threads from the kernel scheduler, which is more precise than the 10 ms ticks of `usageOf`. */
export function exactCpuMs(pid: number): number {
  const nanoseconds = readdirSync(`/proc/${pid}/task`).map((thread) =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8")),
  );
  return nanoseconds.reduce((sum, each) => sum + each, 0) / 1e6;
}

/** The one-minute load average. */
export function loadAverage(): number {
  return Number(readFileSync("/proc/loadavg", "utf8").split(" ")[0]);
}
