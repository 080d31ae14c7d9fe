/** Reports why a local Redis process may not be responding. Source: proc(5). */
import { existsSync } from "node:fs";
import { readProcFile } from "../system/read-or-empty.js";

/** `busy`: the main thread is running or waiting for a CPU. `stuck`: it is blocked, asleep or gone. */
export type ProcessActivity = "busy" | "stopped" | "stuck";

export interface RedisProcess {
  /** Meaningful only while a request is overdue: an idle server sleeps, just like a stuck one. */
  activity(): ProcessActivity;
  /** Proof of an exit: the process is gone, exiting or a zombie, or its PID was reused. Absent if the process is a guess. */
  hasExited?(): boolean;
}

/** CPU time used before the previous sample counts only if that sample is this recent. */
const SAMPLE_AGE_MAX_MS = 600;
/** The kernel sets this flag before it closes the sockets of a process, and a zombie keeps it. */
const PF_EXITING = 0x4;

type Stat = {
  readonly state: string;
  readonly isExiting: boolean;
  readonly cpuTicks: number;
  readonly startTicks: number;
};

/** @param startTicks The start time of the process, which distinguishes it from a later one with its PID. */
export function watchRedisProcess(pid: number, startTicks: number): RedisProcess {
  let previous = { cpuTicks: 0, atMs: Number.NEGATIVE_INFINITY };
  return {
    hasExited: () => {
      const stat = readMainThread(pid);
      // Reading also fails when this process has no file descriptors left.
      if (stat === null) return !existsSync(`/proc/${pid}`);
      return stat.isExiting || stat.startTicks !== startTicks;
    },
    activity: () => {
      const stat = readMainThread(pid);
      if (stat?.startTicks !== startTicks) return "stuck";
      const atMs = performance.now();
      const hasProgressed = atMs - previous.atMs <= SAMPLE_AGE_MAX_MS && stat.cpuTicks > previous.cpuTicks;
      previous = { cpuTicks: stat.cpuTicks, atMs };
      if (stat.state === "T" || stat.state === "t") return "stopped";
      return stat.state === "R" || hasProgressed ? "busy" : "stuck";
    },
  };
}

/** Reads the main thread's stat file. Background threads keep running even while the event loop is blocked. */
export function readMainThread(pid: number): Stat | null {
  const text = readProcFile(`${pid}/task/${pid}/stat`);
  const nameEnd = text.lastIndexOf(")");
  if (nameEnd === -1) return null;
  const fields = text.slice(nameEnd + 2).split(" ");
  return {
    state: fields[0] ?? "",
    isExiting: fields[0] === "Z" || (Number(fields[6]) & PF_EXITING) !== 0,
    cpuTicks: Number(fields[11]) + Number(fields[12]),
    startTicks: Number(fields[19]),
  };
}
