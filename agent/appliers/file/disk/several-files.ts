import { copyFile, link, mkdir, open, rm, stat, symlink, unlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import * as z from "zod";

import { ClusterduckError, messageOf, hasCode } from "../../../../common/errors.js";
import { joinTexts, splitTexts } from "../../../../common/model/file-texts.js";
import { syncDirectory } from "../../../../common/system/sync-directory.js";
import { copyExtendedAttributes, copyOwner } from "./file-attributes.js";
import { parseStateFile, writeStateFile } from "../applier-state.js";
import { toWriteError, moveOver, readOrNull, resolveLinks, stageFile } from "./replace-file.js";
import type { StagedFile } from "./replace-file.js";

/*
 * Replaces several files all or nothing, which no file system does atomically. The old files are kept as backups and a
 * journal marks the replacement as in progress. After a crash or failure, the journal is used to restore the old files,
 * which the proxy is still running.
 */

type Replacement = {
  readonly place: string;
  /** The new content. Null if the file is to be deleted. */
  readonly staged: StagedFile | null;
  readonly isNew: boolean;
};

/** `place` is the file's path with symbolic links resolved. The field names are stored on disk. */
const journalSchema = z.array(z.object({ place: z.string(), isNew: z.boolean() }));
type Journal = readonly Pick<Replacement, "place" | "isNew">[];

/** Implements `ManagedFiles` for several named paths. `base` is the path prefix of the journal. */
export function severalFiles(paths: Readonly<Record<string, string>>, base: string) {
  const journalPath = `${base}.clusterduck-replacing`;
  const stagingFolder = `${base}.clusterduck-new`;

  async function recover(): Promise<void> {
    const text = await readOrNull(journalPath);
    // If the journal is corrupt, leave the files as they are. The next update compares them with the desired content.
    if (text !== null) await rollBack(parseStateFile(journalSchema, text) ?? []);
  }

  async function rollBack(journal: Journal): Promise<void> {
    for (const { place, isNew } of journal) {
      try {
        if (isNew) await unlink(place);
        else await moveOver(backupPathOf(place), place);
      } catch (thrown) {
        // ENOENT: the file was already restored, or was never replaced.
        if (!hasCode(thrown, "ENOENT")) throw toWriteError(place, thrown);
      }
    }
    await finalize(journal);
  }

  /** Makes the current files final by deleting the journal and the backups. */
  async function finalize(journal: Journal): Promise<void> {
    for (const directory of new Set(journal.map(({ place }) => dirname(place))))
      await syncDirectory(directory);
    await rm(journalPath, { force: true });
    await syncDirectory(dirname(journalPath));
    for (const { place } of journal) await unlink(backupPathOf(place)).catch(() => undefined);
  }

  async function replace(replacements: readonly Replacement[]): Promise<void> {
    for (const { place, isNew } of replacements) if (!isNew) await backUp(place);
    const journal = replacements.map(({ place, isNew }) => ({ place, isNew }));
    await writeStateFile(journalPath, JSON.stringify(journal));
    try {
      for (const { place, staged } of replacements) await (staged === null ? unlink(place) : staged.commit());
      await finalize(journal);
    } catch (thrown) {
      await rollBack(journal).catch((rollbackError: unknown) => {
        const problem = `${messageOf(thrown)}; restoring the previous files also failed and will be retried: ${messageOf(rollbackError)}`;
        throw new ClusterduckError("DISK_FAILED", problem, { cause: thrown });
      });
      throw thrown;
    }
  }

  async function read(names: readonly string[]): Promise<string | null> {
    await recover();
    const wanted = Object.entries(paths).filter(([name]) => names.length === 0 || names.includes(name));
    const texts = await Promise.all(
      wanted.map(async ([name, path]) => [name, await readOrNull(path)] as const),
    );
    return texts.every(([, text]) => text === null) ? null : joinTexts(Object.fromEntries(texts));
  }

  return {
    read,
    stage: async (joined: string, modeWhenNew: number): Promise<StagedFile> => {
      await recover();
      const replacements: Replacement[] = [];
      const discard = async (): Promise<void> => {
        for (const { staged } of replacements) await staged?.discard();
        await rm(stagingFolder, { recursive: true, force: true });
      };
      try {
        await rm(stagingFolder, { recursive: true, force: true });
        await mkdir(stagingFolder, { recursive: true, mode: 0o700 });
        const texts = splitTexts(joined);
        for (const [name, path] of Object.entries(paths)) {
          const text = texts[name];
          // The bundle does not include this file, so leave it alone.
          if (text === undefined) continue;
          const [place, old] = [await resolveLinks(path), await readOrNull(path)];
          const staged = text === null || text === old ? null : await stageFile(path, text, modeWhenNew);
          if (text !== old) replacements.push({ place, staged, isNew: old === null });
          if (text !== null) await symlink(staged?.temporaryPath ?? place, join(stagingFolder, name));
        }
      } catch (thrown) {
        await discard();
        throw toWriteError(stagingFolder, thrown);
      }
      return {
        temporaryPath: stagingFolder,
        warnings: replacements.flatMap(({ staged }) => staged?.warnings ?? []),
        commit: () => replace(replacements).finally(discard),
        discard,
      };
    },
  };
}

function backupPathOf(place: string): string {
  return join(dirname(place), `.${basename(place)}.clusterduck-old`);
}

/** Backs up a file with a hard link, which needs no space, or with a copy if hard links are not supported. */
async function backUp(place: string): Promise<void> {
  const old = backupPathOf(place);
  try {
    await unlink(old).catch(() => undefined);
    await link(place, old).catch(() => copyWithAttributes(place, old));
  } catch (thrown) {
    throw toWriteError(place, thrown);
  }
}

async function copyWithAttributes(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  const copy = await open(to, "r");
  try {
    await copyOwner(from, await stat(from), copy);
    await copyExtendedAttributes(from, copy);
    // After a power loss, recovery moves this copy over the file.
    await copy.sync();
  } finally {
    await copy.close();
  }
}
