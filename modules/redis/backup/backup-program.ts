/** The child process that runs backups, one at a time. See backup-process.ts. */
import { rmSync } from "node:fs";
import type { BackupState } from "../../../common/model/redis/backup.js";
import { runBackup } from "./run-backup.js";
import type { BackupTask } from "./run-backup.js";

const send = (state: BackupState): void => void process.send?.(state, () => undefined);

let current: BackupTask | undefined;

// systemd stops only the parent (KillMode=process), and the parent's successor starts a backup of its own.
process.once("disconnect", () => {
  if (current !== undefined) rmSync(current.partial, { force: true });
  process.exit();
});
process.on("message", (task: BackupTask) => {
  current = task;
  if (process.connected) void runBackup({ ...task, onProgress: send }).then(send);
});
