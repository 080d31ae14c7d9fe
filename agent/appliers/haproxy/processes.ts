/*
 * Finds HAProxy's master and workers in this host's process table. A worker ID is `pid@start` as the runtime API reports
 * it, with the start in Unix seconds.
 */
import type { ReloadConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { identifyProcess, isRunning, readProcess } from "../../../common/process/processes.js";
import type { ProcessId, ProcessInfo } from "../../../common/process/processes.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import type { ProxyProcesses } from "../file/driver.js";
import { TICKS_PER_SEC, childProcessesOf, parsePidFile } from "../file/health/process-table.js";

/** HAProxy passes its stats socket from worker to worker, so a deleted socket stays missing after a reload. */
export const SOCKET_REMEDY = "restart HAProxy (a reload does not recreate the stats socket)";

/** Both start times are rounded to seconds. */
const START_TOLERANCE_SEC = 2;
/**
 * A worker reports when its master began to load the file, but is forked only afterwards. Loading 10,000 servers takes
 * 2.5 s, and a hung worker delays it by another second.
 */
const LOADING_MAX_SEC = 30;

export function haproxyProcesses(reload: ReloadConfig): ProxyProcesses {
  return {
    // With a pid file or a master socket, the master can be found at any time.
    masterToStore: async (worker) => (reload.kind === "command" ? findMasterProcess(worker) : null),
    outageOf: async (status, storedMaster) => {
      if (status.kind === "known" || status.reason !== "socketGone") return null;
      const master =
        reload.kind === "pidFile"
          ? identifyProcess(parsePidFile(await readOrEmpty(reload.path)))
          : storedMaster;
      return {
        master: master !== null && isRunning(master) ? master : null,
        warning: `${status.problem}; HAProxy is running, but every change needs a reload until you ${SOCKET_REMEDY}`,
        unverifiedError: `${status.problem}; the reload was requested but cannot be verified; if HAProxy is running, ${SOCKET_REMEDY}`,
      };
    },
    resumeOldWorkers,
  };
}

/** The worker's process. Null if it is not on this host: HAProxy in a container has its own process IDs. */
export async function findWorkerProcess(worker: string | null): Promise<ProcessId | null> {
  const stat = await readWorkerInfo(worker);
  return stat === null ? null : identifyProcess(stat.pid);
}

/** The worker's master process. Null if it has none, or if the worker is not a process of this host. */
export async function findMasterProcess(worker: string | null): Promise<ProcessId | null> {
  const stat = await readWorkerInfo(worker);
  const master = stat === null ? null : readUnlessInit(stat.parent);
  // Without master-worker mode the parent is the init process, or a shell.
  return master === null || master.name !== stat?.name ? null : identifyProcess(master.pid);
}

/** Identifies a master's newest worker without the runtime API; null if it has none. */
export async function findNewestWorker(master: ProcessId): Promise<string | null> {
  const masterInfo = readUnlessInit(master.pid);
  const [newest] = (await childProcessesOf(master.pid))
    .filter((child) => child.name === masterInfo?.name && !child.isZombie)
    .sort((left, right) => Number(right.start) - Number(left.start));
  return newest === undefined ? null : `process ${newest.pid} ${newest.start}`;
}

/** Whether a worker from before a reload still runs beside this one. */
export async function hasOldWorkers(worker: string): Promise<boolean> {
  return (await findOldWorkers(worker)).some(({ isZombie }) => !isZombie);
}

async function findOldWorkers(worker: string | null): Promise<readonly ProcessInfo[]> {
  const newest = await readWorkerInfo(worker);
  const siblings = newest === null ? [] : await childProcessesOf(newest.parent);
  return siblings.filter(({ name, pid }) => name === newest?.name && pid !== newest.pid);
}

/** Resumes old workers that were suspended during a reload. They missed the signal to exit and keep their ports. */
async function resumeOldWorkers(worker: string | null): Promise<readonly string[]> {
  return (await findOldWorkers(worker)).flatMap((other) => {
    if (!other.isSuspended) return [];
    try {
      process.kill(other.pid, "SIGCONT");
      return [];
    } catch {
      return `Old HAProxy process ${other.pid} is suspended and still holds its ports, so some connections hang; resume it with: kill -CONT ${other.pid}`;
    }
  });
}

async function readWorkerInfo(worker: string | null): Promise<ProcessInfo | null> {
  const [pid = "", startSec = ""] = worker?.split("@") ?? [];
  const stat = readUnlessInit(Number(pid));
  if (stat === null || startSec === "") return null;
  const bootSec = Number(/^btime (\d+)$/m.exec(await readOrEmpty("/proc/stat"))?.[1]);
  const startDelaySec = bootSec + Number(stat.start) / TICKS_PER_SEC - Number(startSec);
  return startDelaySec >= -START_TOLERANCE_SEC && startDelaySec <= LOADING_MAX_SEC ? stat : null;
}

function readUnlessInit(pid: number): ProcessInfo | null {
  return pid > 1 ? readProcess(pid) : null;
}
