import { readlinkSync } from "node:fs";
import { open, readFile, readdir, readlink, realpath, rename, stat, unlink } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

import { ClusterduckError, messageOf, hasCode } from "../../../../common/errors.js";
import { readProcFile } from "../../../../common/system/read-or-empty.js";
import { syncDirectory } from "../../../../common/system/sync-directory.js";
import { copyExtendedAttributes, copyOwner } from "./file-attributes.js";
import { decodeFile, encodeFile } from "./file-bytes.js";

/** New content in a temporary file, ready to replace the real file atomically. */
export type StagedFile = {
  /** The temporary file. It is in the real file's directory, so that the replacement is one rename. */
  readonly temporaryPath: string;
  readonly warnings: readonly string[];
  /** @throws ClusterduckError DISK_FAILED. The old file then remains in place. */
  commit(): Promise<void>;
  discard(): Promise<void>;
};

/** Reads a file with `decodeFile`. Null if it does not exist. @throws ClusterduckError DISK_FAILED. */
export async function readOrNull(path: string): Promise<string | null> {
  try {
    const stats = await stat(path);
    // Reading a pipe or a device could block forever.
    if (!stats.isFile() && !stats.isDirectory())
      throw new Error("it is not a regular file; remove it, or change the path");
    return decodeFile(await readFile(path));
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT")) return null;
    throw new ClusterduckError(
      "DISK_FAILED",
      `Cannot read "${path}": ${messageOf(thrown)}${hintFor(path, thrown)}`,
      { cause: thrown },
    );
  }
}

/**
 * Writes the new content next to the file and syncs it. It gets the mode, owner, ACL and extended attributes of the
 * existing file. A symbolic link stays, and its target is replaced.
 * @param options.isPrivate For clusterduck's own state files, which skip the cost of copying attributes and finding mounts.
 * @param options.attributesOf The file to take them from instead.
 * @throws ClusterduckError DISK_FAILED with the file untouched.
 */
export async function stageFile(
  path: string,
  text: string,
  modeWhenNew: number,
  { isPrivate = false, attributesOf }: { readonly isPrivate?: boolean; readonly attributesOf?: string } = {},
): Promise<StagedFile> {
  try {
    return await stage(await resolveLinks(path), text, modeWhenNew, isPrivate, attributesOf);
  } catch (thrown) {
    throw toWriteError(path, thrown);
  }
}

/** Resolves symbolic links like `realpath`, but also if the target does not exist yet. */
export async function resolveLinks(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (thrown) {
    if (!hasCode(thrown, "ENOENT")) throw thrown;
    const link = await readlink(path).catch(() => null);
    return link === null ? path : resolveLinks(resolve(dirname(path), link));
  }
}

async function stage(
  target: string,
  text: string,
  modeWhenNew: number,
  isPrivate: boolean,
  model = target,
): Promise<StagedFile> {
  const directory = dirname(target);
  // Each file has one writer, so a fixed name is safe, and leftovers from crashes do not accumulate.
  const temporaryPath = join(directory, `.${basename(target)}.clusterduck-new`);
  const discard = (): Promise<void> => unlink(temporaryPath).catch(() => undefined);
  const old = await stat(model).catch(() => null);
  const warnings: string[] = [];
  await discard();
  const file = await open(temporaryPath, "wx", 0o600);
  try {
    await file.writeFile(encodeFile(text));
    if (old !== null) warnings.push(...(await copyOwner(model, old, file)));
    if (old?.isFile() === true && !isPrivate) warnings.push(...(await copyExtendedAttributes(model, file)));
    await file.chmod(old === null ? modeWhenNew : old.mode & 0o7777);
    await file.sync();
  } catch (thrown) {
    await file.close();
    await discard();
    throw thrown;
  }
  await file.close();
  return {
    temporaryPath,
    warnings,
    commit: async () => {
      try {
        await (isPrivate ? rename : moveOver)(temporaryPath, target);
        await syncDirectory(directory);
      } catch (thrown) {
        await discard();
        throw toWriteError(target, thrown);
      }
    },
    discard,
  };
}

/** Renames `from` to `to`, or overwrites `to` in place if it is bind-mounted. */
export async function moveOver(from: string, to: string): Promise<void> {
  if (!(await isBindMounted(to))) return rename(from, to);
  await overwrite(to, await readFile(from));
  await unlink(from);
}

/** Overwrites a file in place, so a concurrent reader may see partial content. Restores the old content on failure. */
async function overwrite(path: string, bytes: Buffer): Promise<void> {
  const old = await readFile(path);
  try {
    await writeInPlace(path, bytes);
  } catch (thrown) {
    await writeInPlace(path, old);
    throw thrown;
  }
}

async function writeInPlace(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, "r+");
  try {
    await file.writeFile(bytes);
    await file.truncate(bytes.length);
    await file.sync();
  } finally {
    await file.close();
  }
}

export function toWriteError(path: string, thrown: unknown): ClusterduckError {
  if (thrown instanceof ClusterduckError) return thrown;
  const problem = ["EACCES", "EPERM", "EROFS"].some((code) => hasCode(thrown, code))
    ? `${messageOf(thrown)}; clusterduck needs write permission for the file's directory`
    : `${messageOf(thrown)}${hintFor(path, thrown)}`;
  return new ClusterduckError("DISK_FAILED", `Cannot write "${path}": ${problem}`, { cause: thrown });
}

/** Whether a write failed because the disk or the quota is full. */
export function isOutOfSpace(thrown: unknown): boolean {
  const cause = thrown instanceof ClusterduckError ? thrown.cause : thrown;
  return hasCode(cause, "ENOSPC") || hasCode(cause, "EDQUOT");
}

/** A hint to append to the system's error message, or empty. */
function hintFor(path: string, thrown: unknown): string {
  if (hasCode(thrown, "ELOOP")) return "; the symbolic link forms a loop, point it to a file";
  if (hasCode(thrown, "EISDIR")) return "; the path is a directory, give the path of a file";
  if (hasCode(thrown, "ENOENT") || hasCode(thrown, "ENOTDIR"))
    return `; create the directory "${dirname(path)}", or change the path`;
  return hasCode(thrown, "ENOSPC") ? "; free up disk space" : "";
}

/**
 * Whether the file itself is bind-mounted somewhere, as is common with containers. Such a mount keeps showing the old
 * file after a rename. Only root can see the mounts of other users' processes.
 */
async function isBindMounted(path: string): Promise<boolean> {
  const file = await stat(path).catch(() => null);
  for (const pid of file === null ? [] : await pidPerMountNamespace()) {
    for (const line of readProcFile(`${pid}/mountinfo`).split("\n")) {
      const [, , , source = "", mountPoint = ""] = line.split(" ").map(unescapeOctal);
      if (basename(source) !== basename(path) && mountPoint !== path) continue;
      const mounted = await stat(`/proc/${pid}/root${mountPoint}`).catch(() => null);
      if (mounted?.ino === file?.ino && mounted?.dev === file?.dev) return true;
    }
  }
  return false;
}

/** Returns one process ID per mount namespace, or none without /proc. */
async function pidPerMountNamespace(): Promise<Iterable<string>> {
  const byNamespace = new Map<string, string>();
  const pids = (await readdir("/proc").catch(() => [])).filter((name) => /^\d+$/.test(name));
  for (const pid of ["self", ...pids.sort((left, right) => Number(left) - Number(right))]) {
    try {
      const namespace = readlinkSync(`/proc/${pid}/ns/mnt`);
      // Prefer this process, then the lowest ID, because those are the least likely to exit.
      byNamespace.set(namespace, byNamespace.get(namespace) ?? pid);
    } catch {
      // The process has exited or belongs to another user.
    }
  }
  return byNamespace.values();
}

function unescapeOctal(text: string): string {
  return text.replaceAll(/\\(\d{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
}
