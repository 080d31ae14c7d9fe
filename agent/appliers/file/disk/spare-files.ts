import { constants } from "node:fs";
import { link, lstat, open, stat, unlink, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";

import { syncDirectory } from "../../../../common/system/sync-directory.js";
import { copyExtendedAttributes, copyOwner } from "./file-attributes.js";
import { encodeFile } from "./file-bytes.js";
import type { ManagedFiles } from "./managed-files.js";
import {
  isOutOfSpace,
  moveOver,
  readOrNull,
  resolveLinks,
  stageFile,
  toWriteError,
  type StagedFile,
} from "./replace-file.js";

/*
 * Replaces a file atomically on a full disk. Two spare files beside it hold the space. The new content overwrites one,
 * which is renamed over the file; from the second time on, the replaced file becomes a spare. The content is padded instead
 * of truncated, because the program that filled the disk would take every block that is freed.
 */

const PADDING_COMMENT = "\n#\tpadded by clusterduck, because the disk was full\n";
/** A proxy may reject a very long line, and a last line without a line feed. */
const PADDING_LINE = `${" ".repeat(79)}\n`;
/** Excludes the indentation of a line that the user has appended. */
const PADDING = new RegExp(`${PADDING_COMMENT}(?:[ \n]*\n)?`);
const SPARE_BYTES_MIN = 16_384;

/** Implements `ManagedFiles` for one file whose syntax has `#` comments. */
export function fileWithSpares(path: string): ManagedFiles {
  let hasReserved = false;
  const reserveSpace = async (text: string): Promise<void> => {
    hasReserved = await reserve(path, text).then(
      () => true,
      () => false,
    );
  };
  return {
    read: async () => {
      const text = (await readOrNull(path))?.replace(PADDING, "") ?? null;
      // An older version may have written the file, or the last attempt found no space.
      if (text !== null && !hasReserved) await reserveSpace(text);
      return text;
    },
    stage: async (text, modeWhenNew) => {
      try {
        const staged = await stageFile(path, text, modeWhenNew);
        return { ...staged, commit: () => staged.commit().then(() => reserveSpace(text)) };
      } catch (thrown) {
        const staged = isOutOfSpace(thrown) ? await stageInSpare(path, text).catch(() => null) : null;
        if (staged === null) throw thrown;
        return staged;
      }
    },
  };
}

async function reserve(path: string, text: string): Promise<void> {
  const wanted = Math.max(SPARE_BYTES_MIN, 2 * Buffer.byteLength(text));
  for (const spare of sparesOf(await resolveLinks(path))) {
    const size = await usableSizeOf(spare);
    if (size >= wanted) continue;
    const flag = constants.O_WRONLY | constants.O_CREAT | constants.O_APPEND | constants.O_NOFOLLOW;
    await writeFile(spare, Buffer.alloc(wanted - size, " "), { flag, mode: 0o600 });
  }
}

/** Null if no spare is large enough. */
async function stageInSpare(path: string, text: string): Promise<StagedFile | null> {
  const target = await resolveLinks(path);
  const [first, second] = sparesOf(target);
  const sizes = await Promise.all([usableSizeOf(first), usableSizeOf(second)]);
  const [spare, other] = sizes[0] >= sizes[1] ? [first, second] : [second, first];
  const content = encodeFile(text + PADDING_COMMENT);
  const padded = Buffer.alloc(Math.max(...sizes), PADDING_LINE);
  if (content.copy(padded) < content.length) return null;
  padded.write("\n", padded.length - 1);
  const old = await stat(target);
  const warnings = [`The disk of "${path}" is full, so the update used reserved space; free up disk space`];
  const file = await open(spare, constants.O_WRONLY | constants.O_NOFOLLOW);
  try {
    warnings.push(...(await copyOwner(target, old, file)), ...(await copyExtendedAttributes(target, file)));
    await file.chmod(old.mode & 0o7777);
    await file.writeFile(padded);
    await file.sync();
  } finally {
    await file.close();
  }
  const commit = async (): Promise<void> => {
    // The replaced file becomes the other spare, unless that is at least as large.
    if (Math.min(...sizes) < old.size) await unlink(other).catch(() => undefined);
    await link(target, other).catch(() => undefined);
    try {
      await moveOver(spare, target);
      await syncDirectory(dirname(target));
    } catch (thrown) {
      throw toWriteError(target, thrown);
    }
  };
  return { temporaryPath: spare, warnings, commit, discard: () => Promise.resolve() };
}

/** Removes a spare that is a link: after a crash during a replacement, writing to it would change the file itself. */
async function usableSizeOf(spare: string): Promise<number> {
  const stats = await lstat(spare).catch(() => null);
  if (stats === null) return 0;
  if (stats.isFile() && stats.nlink === 1) return stats.size;
  await unlink(spare);
  return 0;
}

function sparesOf(target: string): readonly [string, string] {
  const prefix = join(dirname(target), `.${basename(target)}.clusterduck-spare`);
  return [`${prefix}-1`, `${prefix}-2`];
}
