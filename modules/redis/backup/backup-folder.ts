/** The backups of one host: ROOT/CLUSTER/TIME-SERVER-DATASET-KIND.rdb. A file gets that name once it is durable. */
import { createHash } from "node:crypto";
import { access, constants, lstat, readdir, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { messageOf } from "../../../common/errors.js";
import type { DatasetOrder } from "../../../common/model/redis/backup.js";
import { syncDirectory } from "../../../common/system/sync-directory.js";
import { backupRoot } from "../../../common/config/files/state-dir.js";

export const PARTIAL_BACKUP_SUFFIX = ".partial";
/** Keeps file names below 255 bytes. */
const SERVER_CHARS_MAX = 150;

/** Why no backup of the cluster could be created. Empty if one could. Writes nothing. */
export async function backupFolderError(dir: string, cluster: string): Promise<string> {
  // A backup creates missing folders, so the deepest path that exists decides.
  for (const path of [join(backupRoot(dir), cluster), backupRoot(dir)]) {
    if ((await lstat(path).catch(() => null)) === null) continue;
    // With the slash, the call fails for anything but a folder.
    return access(`${path}/`, constants.W_OK | constants.X_OK).then(() => "", messageOf);
  }
  return "";
}

/** The file of an earlier attempt whose result did not reach a leader. */
export async function findBackup(folder: string, order: DatasetOrder): Promise<string | undefined> {
  return (await pathsIn(folder)).find((path) => path.endsWith(suffixOf(order)));
}

export async function publishBackup(partial: string, order: DatasetOrder): Promise<string> {
  const path = join(dirname(partial), new Date().toISOString().replaceAll(":", "") + suffixOf(order));
  await rename(partial, path);
  return path;
}

/** Makes the file names in a cluster's folder durable. The folder and the root may be new too. */
export async function syncBackupFolder(folder: string): Promise<void> {
  for (const each of [folder, dirname(folder), dirname(dirname(folder))]) await syncDirectory(each);
}

/** Deletes the oldest files of the order's kind, but never `newest`. Resolves to their paths. */
export async function pruneBackups(newest: string, { kind, filesMax }: DatasetOrder): Promise<string[]> {
  const older = (await pathsIn(dirname(newest))).filter(
    (path) => path.endsWith(`-${kind}.rdb`) && path !== newest,
  );
  const excess = older.sort().slice(0, Math.max(0, older.length + 1 - filesMax));
  for (const path of excess) await rm(path, { force: true });
  return excess;
}

/** Deletes what a crash left behind. No backup may be running. */
export async function deletePartialBackups(root: string): Promise<void> {
  for (const folder of await pathsIn(root))
    for (const path of await pathsIn(folder))
      if (path.endsWith(PARTIAL_BACKUP_SUFFIX)) await rm(path, { force: true });
}

function suffixOf({ node, datasetId, kind }: DatasetOrder): string {
  const server = node.addr.replaceAll(/[^\w.-]/g, "_").slice(-SERVER_CHARS_MAX);
  return `-${server}-${createHash("sha256").update(datasetId).digest("hex").slice(0, 16)}-${kind}.rdb`;
}

async function pathsIn(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(() => [])).map((name) => join(folder, name));
}
