/** Runs a backup in a child process with a low priority, so that it cannot delay leases or Raft heartbeats. */
import type { ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { constants, setPriority } from "node:os";
import { isBackupRunning } from "../../../common/model/redis/backup.js";
import type { BackupOutcome, BackupProgress, BackupState } from "../../../common/model/redis/backup.js";
import { exitOf, forkHelper } from "../../../common/process/child.js";
import type { BackupTask } from "./run-backup.js";

const PROGRAM = import.meta.url.endsWith(".ts") ? "./backup-program.ts" : "./duck-redis-backup.js";
const HEAP_LIMITS = "--max-old-space-size=128 --max-semi-space-size=4";
/** A process waits this long for the next queued backup. Starting one costs more than saving a small dataset. */
const IDLE_MS = 1_000;

type BackupProcess = { readonly child: ChildProcess; readonly exit: ReturnType<typeof exitOf> };

/** Each has the timer that ends it. */
const idleProcesses = new Map<BackupProcess, NodeJS.Timeout>();

/** Resolves when the backup has ended, and leaves no partial file behind. */
export async function runBackupProcess(
  task: BackupTask,
  onProgress: (progress: BackupProgress) => void,
  signal: AbortSignal,
): Promise<BackupOutcome> {
  signal.throwIfAborted();
  const worker = takeIdleProcess() ?? startProcess();
  const { child, exit } = worker;
  const kill = (): void => {
    idleProcesses.delete(worker);
    child.kill("SIGKILL");
  };
  signal.addEventListener("abort", kill);
  const outcome = await new Promise<BackupOutcome>((resolve) => {
    child.on("message", (state: BackupState) =>
      isBackupRunning(state) ? onProgress(state) : resolve(state),
    );
    void exit.then(({ cause }) =>
      resolve({ phase: "failed", message: `the backup process exited (${cause})` }),
    );
    if (child.pid !== undefined) child.send(task, () => undefined);
  });
  signal.removeEventListener("abort", kill);
  child.removeAllListeners("message");
  if (outcome.phase === "failed" || signal.aborted) {
    kill();
    await exit;
  } else idleProcesses.set(worker, setTimeout(kill, IDLE_MS));
  await rm(task.partial, { force: true }).catch(() => undefined);
  return outcome;
}

function takeIdleProcess(): BackupProcess | undefined {
  const worker = [...idleProcesses.keys()].find(({ child }) => child.connected);
  if (worker === undefined) return undefined;
  clearTimeout(idleProcesses.get(worker));
  idleProcesses.delete(worker);
  return worker;
}

function startProcess(): BackupProcess {
  const child = forkHelper(new URL(PROGRAM, import.meta.url), {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
    // The single executable takes no Node.js options as arguments.
    env: { ...process.env, NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} ${HEAP_LIMITS}` },
  });
  if (child.pid !== undefined) lowerPriority(child.pid);
  return { child, exit: exitOf(child) };
}

function lowerPriority(pid: number): void {
  try {
    // At the lowest priority, a busy host would leave its cluster without a replica for hours.
    setPriority(pid, constants.priority.PRIORITY_BELOW_NORMAL);
    // If memory runs out, Linux kills the backup first.
    writeFileSync(`/proc/${pid}/oom_score_adj`, "1000");
  } catch {
    // The backup also works where the system does not allow this.
  }
}
