/* Copies of the files that clusterduck has taken over. They are hidden, so that no include pattern matches them. */
import { basename, dirname, join } from "node:path";

import { readOrNull, resolveLinks, stageFile } from "./replace-file.js";

/** Limits the copies if another tool keeps rewriting the file. The last one is then replaced. */
const COPIES_MAX = 10;

type Original = { readonly path: string; readonly text: string };

/** The copies of a file, newest first. @throws ClusterduckError DISK_FAILED. */
export async function readOriginals(path: string): Promise<readonly Original[]> {
  const copies: Original[] = [];
  while (copies.length < COPIES_MAX) {
    const copy = await copyPathOf(path, copies.length + 1);
    const text = await readOrNull(copy);
    if (text === null) break;
    copies.unshift({ path: copy, text });
  }
  return copies;
}

/**
 * Copies a file with its owner and permissions, unless it is empty or an equal copy exists.
 * @throws ClusterduckError DISK_FAILED. The file must then not be replaced.
 */
export async function keepOriginal(path: string): Promise<void> {
  const [text, copies] = await Promise.all([readOrNull(path), readOriginals(path)]);
  if (text === null || text === "" || copies.some((copy) => copy.text === text)) return;
  const copy = await copyPathOf(path, Math.min(copies.length + 1, COPIES_MAX));
  await (await stageFile(copy, text, 0o600, { attributesOf: await resolveLinks(path) })).commit();
}

/** In the directory of the real file, whose permissions may be all that protects its secrets. */
async function copyPathOf(path: string, number: number): Promise<string> {
  const real = await resolveLinks(path).catch(() => path);
  return join(dirname(real), `.${basename(real)}.clusterduck-original${number === 1 ? "" : `.${number}`}`);
}
