/** Saves the dataset of a diverged Redis server as an RDB file in the coordinator's data directory. */
import { mkdir, open, readdir, rename, rm, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../common/async/clock.js";
import type { CheckConfig, FailoverPolicy } from "../../common/config/model.js";
import type { Logger } from "../../common/logging/logger.js";
import type { NodeRef } from "../../common/model/node.js";
import { syncDirectory } from "../../common/system/sync-directory.js";
import { endpointLoader } from "../../redis/endpoint.js";
import { exportDataset } from "../../redis/export-dataset.js";
import { ConnectionError } from "../../redis/resp/connection-error.js";
import { RedisConnection } from "../../redis/resp/connection.js";
import type { DatasetBackup } from "../state/model.js";

export type BackupRequest = {
  readonly node: NodeRef;
  readonly checks: readonly CheckConfig[];
  readonly policy: Pick<FailoverPolicy, "backups" | "maxBackupBytes">;
  /** Each kind is pruned separately, so that routine restarts do not displace a backup of lost writes. */
  readonly kind: "diverged" | "precaution";
  readonly signal: AbortSignal;
};

/** Resolves when the file is durable. Rejects with the reason, and then leaves no file behind. */
export type SaveDataset = (
  request: BackupRequest,
) => Promise<Pick<DatasetBackup, "coordinator" | "path" | "bytes">>;

/** Backups must never fill the disk that holds the Raft log. */
const DISK_RESERVE_BYTES = 256 * 2 ** 20;
/** Bounds the memory for one batch of keys. */
const REPLY_BYTES_MAX = 256 * 2 ** 20;
const STALL_MS = 30_000;
const PARTIAL_SUFFIX = ".partial";

export function backupSaver(dataDir: string, coordinator: string, clock: Clock, logger: Logger): SaveDataset {
  return async (request) => {
    const { node, policy, kind } = request;
    const folder = join(dataDir, "redis-backups", node.cluster);
    const server = node.addr.replaceAll(/[^\w.-]/g, "_");
    const path = join(
      folder,
      `${new Date(clock.wallMs()).toISOString().replaceAll(":", "")}-${server}-${kind}.rdb`,
    );
    // One name per server, so that the next attempt replaces what a crash left behind.
    const partial = join(folder, server + PARTIAL_SUFFIX);
    await mkdir(folder, { recursive: true, mode: 0o700 });
    try {
      const bytes = await saveRdb(partial, folder, request, clock);
      await rename(partial, path);
      await syncDirectory(folder);
      const older = (await readdir(folder))
        .filter((name) => name.endsWith(`-${kind}.rdb`) && join(folder, name) !== path)
        .sort();
      for (const name of older.slice(0, Math.max(0, older.length + 1 - policy.backups))) {
        await rm(join(folder, name), { force: true });
        logger.warn("failover.backup_deleted", { cluster: node.cluster, path: join(folder, name) });
      }
      return { coordinator, path, bytes };
    } finally {
      await rm(partial, { force: true });
    }
  };
}

async function saveRdb(path: string, folder: string, request: BackupRequest, clock: Clock): Promise<number> {
  const { node, checks, policy, signal } = request;
  const { bavail, bsize } = await statfs(folder);
  const replyOptions = { bytesMax: REPLY_BYTES_MAX, encoding: "latin1" } as const;
  const connection = new RedisConnection(endpointLoader(checks, node.addr), () => undefined, replyOptions);
  const abandon = (): void =>
    connection.destroy(new ConnectionError("socket", "the server stopped responding"));
  const file = await open(path, "w", 0o600);
  signal.addEventListener("abort", abandon);
  let cancel = clock.deadline(STALL_MS, abandon);
  try {
    await connection.open();
    let bytes = 0;
    for await (const piece of exportDataset(connection, () => clock.wallMs())) {
      cancel();
      cancel = clock.deadline(STALL_MS, abandon);
      bytes += piece.length;
      if (bytes > policy.maxBackupBytes)
        throw new Error(`it is larger than failover_policy.max_backup_size (${policy.maxBackupBytes} bytes)`);
      if (bytes > bavail * bsize - DISK_RESERVE_BYTES)
        throw new Error(`there is not enough free space in ${folder}`);
      await file.writeFile(piece);
    }
    await file.sync();
    return bytes;
  } finally {
    cancel();
    signal.removeEventListener("abort", abandon);
    connection.destroy();
    await file.close();
  }
}
