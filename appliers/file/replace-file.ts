import { open, readFile, readlink, realpath, rename, stat, unlink } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import { copyExtendedAttributes, copyOwner } from "./file-attributes.js";
import { decodeFile, encodeFile } from "./file-bytes.js";
import { isMountedAlone } from "./mounted-alone.js";

/** A new content that stands beside the old one, on disk, until it replaces it. */
export type StagedFile = {
  /** In the same directory, so that the replacement is one rename. */
  readonly temporaryPath: string;
  readonly warnings: readonly string[];
  /** @throws ClusterduckError DISK_FAILED; the old file is then still there. */
  commit(): Promise<void>;
  discard(): Promise<void>;
};

/** Reads a file in any encoding, as `decodeFile` does; null when there is none. @throws ClusterduckError DISK_FAILED. */
export async function readOrNull(path: string): Promise<string | null> {
  try {
    const found = await stat(path);
    // Reading from a pipe or a device may never end.
    if (!found.isFile() && !found.isDirectory())
      throw new Error("it is not a regular file; remove it, or change the path");
    return decodeFile(await readFile(path));
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT")) return null;
    throw new ClusterduckError(
      "DISK_FAILED",
      `Cannot read "${path}": ${messageOf(thrown)}${whatHelps(path, thrown)}`,
      { cause: thrown },
    );
  }
}

/**
 * Writes the new content next to the file and syncs it. It gets the mode, owner, ACL and extended attributes of the
 * existing file. A symbolic link stays, and its target is replaced.
 * @param options.isPrivate For clusterduck's own state files, which skip the cost of copying attributes.
 * @throws ClusterduckError DISK_FAILED with the file untouched.
 */
export async function stageFile(
  path: string,
  text: string,
  modeWhenNew: number,
  { isPrivate = false }: { readonly isPrivate?: boolean } = {},
): Promise<StagedFile> {
  try {
    return await stage(await realPlaceOf(path), text, modeWhenNew, isPrivate);
  } catch (thrown) {
    throw failure(path, thrown);
  }
}

/** Where a path leads, also when nothing stands there yet. */
export async function realPlaceOf(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (thrown) {
    if (!hasCode(thrown, "ENOENT")) throw thrown;
    const link = await readlink(path).catch(() => null);
    return link === null ? path : realPlaceOf(resolve(dirname(path), link));
  }
}

async function stage(
  target: string,
  text: string,
  modeWhenNew: number,
  isPrivate: boolean,
): Promise<StagedFile> {
  const directory = dirname(target);
  // One writer per file, so one name: what a crash left behind is replaced, not collected.
  const temporaryPath = join(directory, `.${basename(target)}.clusterduck-new`);
  const old = await stat(target).catch(() => null);
  const warnings: string[] = [];
  await unlink(temporaryPath).catch(() => undefined);
  const file = await open(temporaryPath, "wx", 0o600);
  try {
    await file.writeFile(encodeFile(text));
    if (old !== null) warnings.push(...(await copyOwner(target, old, file)));
    if (old?.isFile() === true && !isPrivate) warnings.push(...(await copyExtendedAttributes(target, file)));
    await file.chmod(old === null ? modeWhenNew : old.mode & 0o7777);
    await file.sync();
  } catch (thrown) {
    await file.close();
    await unlink(temporaryPath).catch(() => undefined);
    throw thrown;
  }
  await file.close();
  return {
    temporaryPath,
    warnings,
    commit: async () => {
      try {
        await moveOver(temporaryPath, target);
        await syncDirectory(directory);
      } catch (thrown) {
        await unlink(temporaryPath).catch(() => undefined);
        throw failure(target, thrown);
      }
    },
    discard: async () => {
      await unlink(temporaryPath).catch(() => undefined);
    },
  };
}

/** Replaces a file by another one that stands beside it. */
export async function moveOver(from: string, to: string): Promise<void> {
  if (!(await isMountedAlone(to))) return rename(from, to);
  await overwrite(to, await readFile(from));
  await unlink(from);
}

/** Not at once as a whole: whoever reads it in this moment sees a part. What was there comes back when it fails. */
async function overwrite(path: string, bytes: Buffer): Promise<void> {
  const old = await readFile(path);
  try {
    await fill(path, bytes);
  } catch (thrown) {
    await fill(path, old);
    throw thrown;
  }
}

async function fill(path: string, bytes: Buffer): Promise<void> {
  const file = await open(path, "r+");
  try {
    await file.writeFile(bytes);
    await file.truncate(bytes.length);
    await file.sync();
  } finally {
    await file.close();
  }
}

export async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

export function failure(path: string, thrown: unknown): ClusterduckError {
  if (thrown instanceof ClusterduckError) return thrown;
  const problem = ["EACCES", "EPERM", "EROFS"].some((code) => hasCode(thrown, code))
    ? `${messageOf(thrown)}; clusterduck needs write permission for the file's directory`
    : `${messageOf(thrown)}${whatHelps(path, thrown)}`;
  return new ClusterduckError("DISK_FAILED", `Cannot write "${path}": ${problem}`, { cause: thrown });
}

/** To follow the system's words; empty when there is nothing to add. */
function whatHelps(path: string, thrown: unknown): string {
  if (hasCode(thrown, "ELOOP")) return "; the symbolic link forms a loop, point it to a file";
  if (hasCode(thrown, "EISDIR")) return "; the path is a directory, give the path of a file";
  if (hasCode(thrown, "ENOENT") || hasCode(thrown, "ENOTDIR"))
    return `; create the directory "${dirname(path)}", or change the path`;
  return hasCode(thrown, "ENOSPC") ? "; free up disk space" : "";
}

export function hasCode(thrown: unknown, code: string): boolean {
  return thrown instanceof Error && "code" in thrown && thrown.code === code;
}
