import { readOriginals } from "../file/originals.js";
import { readOrNull } from "../file/replace-file.js";

const SETTINGS = [/^[ \t]*(user|uid)[ \t=:]/im, /^[ \t]*(group|gid)[ \t=:]/im, /^[ \t]*(chroot)[ \t=:]/im];

/** Reports the privilege settings of the original file that the template lacks. Its syntax is unknown, so they cannot be added. */
export async function droppedPrivileges(path: string): Promise<readonly string[]> {
  const original = (await readOriginals(path)).at(-1);
  const text = original === undefined ? null : await readOrNull(path);
  if (original === undefined || text === null) return [];
  const dropped = SETTINGS.flatMap((each) => (each.test(text) ? [] : (each.exec(original.text)?.[1] ?? [])));
  if (dropped.length === 0) return [];
  return [
    `The template for "${path}" lacks ${dropped.join(", ")} of the original file, so the program may run as root; add that to the template, or move "${original.path}" away to accept it`,
  ];
}
