import { copyFile, link, mkdir, open, rm, symlink, unlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import * as z from "zod";

import { ClusterduckError, messageOf } from "../../common/errors.js";
import { joinTexts, splitTexts } from "../../common/model/file-texts.js";
import { copyExtendedAttributes } from "./file-attributes.js";
import { parseState, writeState } from "./memory.js";
import {
  failure,
  hasCode,
  moveOver,
  readOrNull,
  realPlaceOf,
  stageFile,
  syncDirectory,
} from "./replace-file.js";
import type { StagedFile } from "./replace-file.js";

/*
 * No file system replaces several files at once. So the old ones are kept beside them, a journal says that they are being
 * replaced, and whoever finds that journal, after a crash or a failure, puts them back: the program still runs with them.
 */

type Replacement = {
  readonly place: string;
  /** Null: the file goes. */
  readonly staged: StagedFile | null;
  readonly isNew: boolean;
};

const journalSchema = z.array(z.object({ place: z.string(), isNew: z.boolean() }));
type Journal = readonly Pick<Replacement, "place" | "isNew">[];

/** Keeps files of several places, by name. `base`: as in `managedFiles`. */
export function severalFiles(paths: Readonly<Record<string, string>>, base: string) {
  const journalPath = `${base}.clusterduck-replacing`;
  const folder = `${base}.clusterduck-new`;

  async function recover(): Promise<void> {
    const text = await readOrNull(journalPath);
    // Damaged: the files stay as they are, and are compared with what is wanted as ever.
    if (text !== null) await putBack(parseState(journalSchema, text) ?? []);
  }

  async function putBack(journal: Journal): Promise<void> {
    for (const { place, isNew } of journal) {
      try {
        if (isNew) await unlink(place);
        else await moveOver(oldOf(place), place);
      } catch (thrown) {
        // It was put back already, or its turn had not come.
        if (!hasCode(thrown, "ENOENT")) throw failure(place, thrown);
      }
    }
    await end(journal);
  }

  /** From here on the files stand as they are. */
  async function end(journal: Journal): Promise<void> {
    for (const directory of new Set(journal.map(({ place }) => dirname(place))))
      await syncDirectory(directory);
    await rm(journalPath, { force: true });
    await syncDirectory(dirname(journalPath));
    for (const { place } of journal) await unlink(oldOf(place)).catch(() => undefined);
  }

  async function replace(replacements: readonly Replacement[]): Promise<void> {
    for (const { place, isNew } of replacements) if (!isNew) await keepOld(place);
    const journal = replacements.map(({ place, isNew }) => ({ place, isNew }));
    await writeState(journalPath, JSON.stringify(journal));
    try {
      for (const { place, staged } of replacements) await (staged === null ? unlink(place) : staged.commit());
      await end(journal);
    } catch (thrown) {
      await putBack(journal).catch((second: unknown) => {
        const problem = `${messageOf(thrown)}; restoring the previous files also failed and will be retried: ${messageOf(second)}`;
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
        await rm(folder, { recursive: true, force: true });
      };
      try {
        await rm(folder, { recursive: true, force: true });
        await mkdir(folder, { recursive: true, mode: 0o700 });
        const texts = splitTexts(joined);
        for (const [name, path] of Object.entries(paths)) {
          const text = texts[name];
          // Not of these files: it stays as it is.
          if (text === undefined) continue;
          const [place, old] = [await realPlaceOf(path), await readOrNull(path)];
          const staged = text === null || text === old ? null : await stageFile(path, text, modeWhenNew);
          if (text !== old) replacements.push({ place, staged, isNew: old === null });
          if (text !== null) await symlink(staged?.temporaryPath ?? place, join(folder, name));
        }
      } catch (thrown) {
        await discard();
        throw failure(folder, thrown);
      }
      return {
        temporaryPath: folder,
        warnings: replacements.flatMap(({ staged }) => staged?.warnings ?? []),
        commit: async () => {
          try {
            await replace(replacements);
          } finally {
            await discard();
          }
        },
        discard,
      };
    },
  };
}

function oldOf(place: string): string {
  return join(dirname(place), `.${basename(place)}.clusterduck-old`);
}

/** As another name of the same file, which needs no space; a copy where the file system has no such thing. */
async function keepOld(place: string): Promise<void> {
  const old = oldOf(place);
  try {
    await unlink(old).catch(() => undefined);
    await link(place, old).catch(() => copyWithAttributes(place, old));
  } catch (thrown) {
    throw failure(place, thrown);
  }
}

async function copyWithAttributes(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  const copy = await open(to, "r");
  await copyExtendedAttributes(from, copy).finally(() => copy.close());
}
