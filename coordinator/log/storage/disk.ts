import { constants } from "node:fs";
import { mkdir, open, readdir, readFile, rename, statfs, unlink } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { syncDirectory } from "../../../common/system/sync-directory.js";
import { lockDirectory } from "./directory-lock.js";
import type { DiskLock } from "./directory-lock.js";

/**
 * The file system operations that the log needs, as an interface so that tests can simulate power loss. Methods throw
 * ClusterduckError DISK_FULL or DISK_FAILED, with the operation and path in the message.
 */
export interface Disk {
  /** Makes a directory and its parents, durably. */
  makeDirectory(path: string): Promise<void>;
  /** The sorted names in a directory. Empty if it does not exist. */
  list(path: string): Promise<readonly string[]>;
  read(path: string): Promise<Uint8Array>;
  /** For a file that is too large to read into memory. */
  openReader(path: string): Promise<DiskReader>;
  /** `create` creates or truncates the file. `update` opens an existing one. */
  open(path: string, mode: "create" | "update"): Promise<DiskFile>;
  rename(from: string, to: string): Promise<void>;
  /** Succeeds if the file does not exist. */
  remove(path: string): Promise<void>;
  /** Makes created, renamed and removed names durable. */
  syncDirectory(path: string): Promise<void>;
  /** Bytes available to this process on the file system of `path`. */
  freeBytes(path: string): Promise<number>;
  /** @throws ClusterduckError LOG_LOCKED if a running process holds the lock. */
  lock(directory: string): Promise<DiskLock>;
}

export interface DiskReader {
  /** Reads the next `length` bytes, or fewer at the end of the file. */
  read(length: number): Promise<Buffer>;
  close(): Promise<void>;
}

export interface DiskFile {
  /** Writes all of `bytes`; durable only after `sync`. */
  write(bytes: Uint8Array, position: number): Promise<void>;
  /** Like `write` followed by `sync`, in one operation. */
  writeDurably(bytes: Uint8Array, position: number): Promise<void>;
  /** Resolves when all earlier writes are durable. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** Whether an operation failed for lack of space. It had no effect and can be retried. */
export function isDiskFull(thrown: unknown): thrown is ClusterduckError {
  return thrown instanceof ClusterduckError && thrown.code === "DISK_FULL";
}

export const realDisk: Disk = {
  makeDirectory: async (path) => {
    const firstCreated = await withDiskErrors("create directory", path, () =>
      mkdir(path, { recursive: true, mode: 0o700 }),
    );
    if (firstCreated === undefined) return;
    // A new directory is durable only once its parent is synced.
    for (let each = resolve(path); each !== dirname(resolve(firstCreated)); each = dirname(each)) {
      await realDisk.syncDirectory(dirname(each));
    }
  },
  list: async (path) => {
    try {
      return (await readdir(path)).sort();
    } catch (thrown) {
      if (codeOf(thrown) === "ENOENT") return [];
      throw diskError("list", path, thrown);
    }
  },
  read: (path) => withDiskErrors("read", path, () => readFile(path)),
  openReader: async (path) => {
    const handle = await withDiskErrors("read", path, () => open(path, "r"));
    return {
      read: (length) => withDiskErrors("read", path, () => readAll(handle, length)),
      close: () => withDiskErrors("close", path, () => handle.close()),
    };
  },
  open: async (path, mode) => {
    const flags = mode === "create" ? "w" : "r+";
    const handle = await withDiskErrors("open", path, () => open(path, flags, 0o600));
    return realFile(handle, path);
  },
  rename: (from, to) => withDiskErrors("rename", from, () => rename(from, to)),
  remove: async (path) => {
    try {
      await unlink(path);
    } catch (thrown) {
      if (codeOf(thrown) !== "ENOENT") throw diskError("remove", path, thrown);
    }
  },
  syncDirectory: (path) => withDiskErrors("sync directory", path, () => syncDirectory(path)),
  freeBytes: async (path) => {
    const { bavail, bsize } = await withDiskErrors("check the free space in", path, () => statfs(path));
    return bavail * bsize;
  },
  lock: lockDirectory,
};

function realFile(handle: FileHandle, path: string): DiskFile {
  /** Opened with O_DSYNC, which saves the thread pool round trip of a separate sync. */
  let dsync: FileHandle | null = null;
  return {
    write: (bytes, position) => writeAll(handle, path, bytes, position),
    writeDurably: async (bytes, position) => {
      dsync ??= await withDiskErrors("open", path, () => open(path, constants.O_WRONLY | constants.O_DSYNC));
      await writeAll(dsync, path, bytes, position);
    },
    sync: () => withDiskErrors("sync", path, () => handle.datasync()),
    close: async () => {
      await withDiskErrors("close", path, () => handle.close());
      const other = dsync;
      if (other !== null) await withDiskErrors("close", path, () => other.close());
    },
  };
}

async function readAll(handle: FileHandle, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  let done = 0;
  while (done < length) {
    const { bytesRead } = await handle.read(bytes, done, length - done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return bytes.subarray(0, done);
}

async function writeAll(
  handle: FileHandle,
  path: string,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  let done = 0;
  while (done < bytes.length) {
    const start = done;
    const { bytesWritten } = await withDiskErrors("write", path, () =>
      handle.write(bytes, start, bytes.length - start, position + start),
    );
    done += bytesWritten;
  }
}

async function withDiskErrors<T>(action: string, path: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    throw diskError(action, path, thrown);
  }
}

function diskError(action: string, path: string, cause: unknown): ClusterduckError {
  const code = codeOf(cause);
  if (code === "ENOSPC" || code === "EDQUOT") {
    return new ClusterduckError("DISK_FULL", `Cannot ${action} "${path}": no space left on the disk`, {
      cause,
      hint: "Free space on that file system, then try again",
    });
  }
  return new ClusterduckError("DISK_FAILED", `Cannot ${action} "${path}": ${messageOf(cause)}`, {
    cause,
    hint: hintOf(code),
  });
}

function hintOf(code: unknown): string | undefined {
  if (code === "EEXIST" || code === "ENOTDIR")
    return "Part of the path is a file, not a directory. Set coordinator.data_dir to another path";
  // Creating a directory on a read-only file system can fail with ENOENT.
  if (code === "EACCES" || code === "EPERM" || code === "EROFS" || code === "ENOENT")
    return "Set coordinator.data_dir to a directory that this user can write to";
  return undefined;
}

function codeOf(thrown: unknown): unknown {
  return thrown instanceof Error ? (thrown as NodeJS.ErrnoException).code : undefined;
}

const TEMP_SUFFIX = ".tmp";

/**
 * Creates a file atomically, even across power loss: writes a temporary file, syncs it, then renames it.
 * @throws ClusterduckError DISK_FULL (the temporary file is removed) or DISK_FAILED.
 */
export async function createAtomically(
  disk: Disk,
  path: string,
  fill: (file: DiskFile) => Promise<void>,
): Promise<void> {
  const pending = await createPendingFile(disk, path, fill);
  try {
    await pending.publish();
  } catch (thrown) {
    if (isDiskFull(thrown)) await pending.discard();
    throw thrown;
  }
}

/** A complete and synced temporary file that has not been renamed yet. */
export type PendingFile = {
  /** Durably renames the file to its final path. Idempotent. */
  readonly publish: () => Promise<void>;
  /** Deletes the temporary file, unless it was published. Never rejects, because the next startup removes leftovers. */
  readonly discard: () => Promise<void>;
};

/** `createAtomically` without the rename. `tag` distinguishes concurrent temporary files for one path. */
export async function createPendingFile(
  disk: Disk,
  path: string,
  fill: (file: DiskFile) => Promise<void>,
  tag = "",
): Promise<PendingFile> {
  const temporary = `${path}${tag}${TEMP_SUFFIX}`;
  const discard = (): Promise<void> => disk.remove(temporary).catch(() => undefined);
  const file = await disk.open(temporary, "create");
  try {
    await fill(file);
    await file.sync();
    await file.close();
  } catch (thrown) {
    await file.close().catch(() => undefined);
    await discard();
    throw thrown;
  }
  let isRenamed = false;
  const publish = async (): Promise<void> => {
    if (!isRenamed) await disk.rename(temporary, path);
    isRenamed = true;
    await disk.syncDirectory(dirname(path));
  };
  return { publish, discard };
}

/** Whether this is a temporary file, which a crash may have left behind. */
export function isTempFile(name: string): boolean {
  return name.endsWith(TEMP_SUFFIX);
}
