/** The child process that runs one backup. See backup-process.ts. */
import { rmSync } from "node:fs";
import type { BackupState } from "../../common/model/backup.js";
import { runBackup } from "./run-backup.js";
import type { BackupTask } from "./run-backup.js";

const send = (state: BackupState): void => void process.send?.(state, () => undefined);

process.once("message", (task: BackupTask) => {
  // systemd stops only the parent (KillMode=process), and the parent's successor starts a backup of its own.
  process.once("disconnect", () => {
    rmSync(task.partial, { force: true });
    process.exit();
  });
  if (process.connected) void runBackup({ ...task, onProgress: send }).then(send);
});
