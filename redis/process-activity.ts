/** Finds a local Redis process in /proc, and reports why it may not be responding. Source: proc(5). */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { numberOf } from "./info-text.js";
import type { InfoFields } from "./info-text.js";

/** `busy`: the main thread is running or waiting for a CPU. `stuck`: it is blocked, asleep or gone. */
export type ProcessActivity = "busy" | "stopped" | "stuck";

export interface RedisProcess {
  /** Meaningful only while a request is overdue: an idle server sleeps, just like a stuck one. */
  activity(): ProcessActivity;
  /** Proof of an exit: the process is gone, exiting or a zombie, or its PID was reused. False if /proc cannot be read. */
  hasExited?(): boolean;
}

/** USER_HZ, the unit of times in /proc. It is 100 on every architecture that Node supports. */
const TICKS_PER_SECOND = 100;
/** Redis reports whole seconds, and the INFO reply may have waited to be read. */
const UPTIME_TOLERANCE_SECONDS = 5;
/** CPU time used before the previous sample counts only if that sample is this recent. */
const SAMPLE_AGE_MAX_MS = 600;
/** The kernel sets this flag before it closes the sockets of a process, and a zombie keeps it. */
const PF_EXITING = 0x4;
const SERVER_NAME = /^(redis|valkey|keydb)/;

type Stat = {
  readonly name: string;
  readonly state: string;
  readonly isExiting: boolean;
  readonly cpuTicks: number;
  readonly startTicks: number;
};

/**
 * Finds the server's process. Null if it is not visible, for example from the agent's own container.
 * @param fields The `server` section of a recent INFO reply.
 */
export function findRedisProcess(fields: InfoFields): RedisProcess | null {
  const reportedPid = numberOf(fields, "process_id");
  const uptimeSeconds = numberOf(fields, "uptime_in_seconds");
  if (reportedPid === undefined || uptimeSeconds === undefined) return null;
  const startSeconds = Number.parseFloat(readOrEmpty("/proc/uptime")) - uptimeSeconds;
  const isServer = (pid: number): boolean => {
    const stat = readStat(pid);
    return (
      stat !== null &&
      SERVER_NAME.test(stat.name) &&
      Math.abs(stat.startTicks / TICKS_PER_SECOND - startSeconds) <= UPTIME_TOLERANCE_SECONDS &&
      innermostPid(pid) === reportedPid
    );
  };
  // A server in a container reports its PID in that container's namespace.
  const [pid, ambiguous] = isServer(reportedPid) ? [reportedPid] : visiblePids().filter(isServer);
  return pid === undefined || ambiguous !== undefined ? null : createSampler(pid);
}

function createSampler(pid: number): RedisProcess {
  let previous = { cpuTicks: 0, atMs: Number.NEGATIVE_INFINITY };
  const startTicks = readStat(pid)?.startTicks;
  return {
    hasExited: () => {
      const stat = readStat(pid);
      // Reading also fails when this process has no file descriptors left.
      if (stat === null) return !existsSync(`/proc/${pid}`);
      return stat.isExiting || stat.startTicks !== (startTicks ?? stat.startTicks);
    },
    activity: () => {
      const stat = readStat(pid);
      if (stat === null) return "stuck";
      const atMs = performance.now();
      const hasProgressed = atMs - previous.atMs <= SAMPLE_AGE_MAX_MS && stat.cpuTicks > previous.cpuTicks;
      previous = { cpuTicks: stat.cpuTicks, atMs };
      if (stat.state === "T" || stat.state === "t") return "stopped";
      return stat.state === "R" || hasProgressed ? "busy" : "stuck";
    },
  };
}

/** Reads the main thread's stat file. Background threads keep running even while the event loop is blocked. */
function readStat(pid: number): Stat | null {
  const text = readOrEmpty(`/proc/${pid}/task/${pid}/stat`);
  const nameEnd = text.lastIndexOf(")");
  if (nameEnd === -1) return null;
  const fields = text.slice(nameEnd + 2).split(" ");
  return {
    name: text.slice(text.indexOf("(") + 1, nameEnd),
    state: fields[0] ?? "",
    isExiting: fields[0] === "Z" || (Number(fields[6]) & PF_EXITING) !== 0,
    cpuTicks: Number(fields[11]) + Number(fields[12]),
    startTicks: Number(fields[19]),
  };
}

function innermostPid(pid: number): number {
  const line = readOrEmpty(`/proc/${pid}/status`)
    .split("\n")
    .find((each) => each.startsWith("NSpid:"));
  return line === undefined ? pid : Number(line.split("\t").at(-1));
}

function visiblePids(): readonly number[] {
  try {
    return readdirSync("/proc").map(Number).filter(Number.isInteger);
  } catch {
    return [];
  }
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}
