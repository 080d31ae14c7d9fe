/** Runs backups in child processes of this coordinator. */
import { randomUUID } from "node:crypto";
import type { Clock } from "../../common/async/clock.js";
import type { CheckConfig } from "../../common/config/model.js";
import type { Logger } from "../../common/logging/logger.js";
import type { BackupProgress, BackupState, DatasetOrder } from "../../common/model/backup.js";
import { BackupQueue } from "../../redis/backup/backup-queue.js";
import type { DatasetBackup } from "../state/model.js";

type BackupHost = Pick<DatasetBackup, "coordinator" | "agent">;

export type BackupRequest = Omit<DatasetOrder, "id"> & {
  readonly onProgress: (progress: BackupProgress, host: BackupHost) => void;
  readonly checks: readonly CheckConfig[];
  readonly signal: AbortSignal;
};

/** Resolves when the file is durable, or when the comparison shows that none is needed. Rejects with the reason. */
export type SaveDataset = (
  request: BackupRequest,
) => Promise<(BackupHost & Pick<DatasetBackup, "path" | "bytes">) | { readonly differingBytes: number }>;

const POLL_MS = 200;

export function backupSaver(dir: string, coordinator: string, clock: Clock, logger: Logger): SaveDataset {
  const states = new Map<string, BackupState>();
  const queue = new BackupQueue({ dir, clock, logger, onUpdate: ({ id, state }) => states.set(id, state) });
  return async ({ checks, onProgress, signal, ...order }) => {
    const id = randomUUID();
    try {
      for (;;) {
        signal.throwIfAborted();
        queue.handleOrder({ ...order, id }, checks);
        const state = states.get(id) as BackupState;
        if (state.phase === "failed") throw new Error(state.message);
        if (state.phase === "unneeded") return { differingBytes: state.bytes };
        if (state.phase === "saved") return { coordinator, path: state.path, bytes: state.bytes };
        onProgress(state, { coordinator });
        await clock.sleep(POLL_MS, signal);
      }
    } finally {
      queue.cancel(order.node);
      states.delete(id);
    }
  };
}
