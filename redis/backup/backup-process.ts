/** Runs a backup in a child process with a low priority, so that it cannot delay leases or Raft heartbeats. */
import { writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { constants, setPriority } from "node:os";
import { isBackupRunning } from "../../common/model/backup.js";
import type { BackupOutcome, BackupProgress, BackupState } from "../../common/model/backup.js";
import { exitOf, forkHelper } from "../../common/process/child.js";
import type { BackupTask } from "./run-backup.js";

const PROGRAM = import.meta.url.endsWith(".ts") ? "./backup-program.ts" : "./duck-redis-backup.js";
const HEAP_LIMITS = "--max-old-space-size=128 --max-semi-space-size=4";

/** Resolves when the process has exited, and leaves no partial file behind. */
export async function runBackupProcess(
  task: BackupTask,
  onProgress: (progress: BackupProgress) => void,
  signal: AbortSignal,
): Promise<BackupOutcome> {
  signal.throwIfAborted();
  const child = forkHelper(new URL(PROGRAM, import.meta.url), {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
    // The single executable takes no Node.js options as arguments.
    env: { ...process.env, NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} ${HEAP_LIMITS}` },
    killSignal: "SIGKILL",
    signal,
  });
  const exit = exitOf(child);
  let outcome: BackupOutcome | undefined;
  child.on("message", (state: BackupState) => {
    if (isBackupRunning(state)) return onProgress(state);
    outcome = state;
    child.kill("SIGKILL");
  });
  if (child.pid !== undefined) {
    lowerPriority(child.pid);
    child.send(task, () => undefined);
  }
  const { cause } = await exit;
  await rm(task.partial, { force: true }).catch(() => undefined);
  return outcome ?? { phase: "failed", message: `the backup process exited (${cause})` };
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
