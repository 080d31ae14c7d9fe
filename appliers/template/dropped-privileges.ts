import { readOriginals } from "../file/originals.js";
import { readOrNull } from "../file/replace-file.js";

const SETTINGS = [/^(user|uid)[ \t=:]/im, /^(group|gid)[ \t=:]/im, /^(chroot)[ \t=:]/im];
/** Starts a block whose indented lines configure the process: HAProxy's, Unbound's, or a section of an INI file. */
const PROCESS_BLOCK = /^(global\b|server:|\[)/;

/** Reports the privilege settings of the original file that the template lacks. Its syntax is unknown, so they cannot be added. */
export async function droppedPrivileges(path: string): Promise<readonly string[]> {
  const original = (await readOriginals(path)).at(-1);
  const text = original === undefined ? null : await readOrNull(path);
  if (original === undefined || text === null) return [];
  const [before, after] = [processSettingsOf(original.text), processSettingsOf(text)];
  const dropped = SETTINGS.flatMap((each) => (each.test(after) ? [] : (each.exec(before)?.[1] ?? [])));
  if (dropped.length === 0) return [];
  return [
    `The template for "${path}" lacks ${dropped.join(", ")} of the original file, so the program may run as root; add that to the template, or move "${original.path}" away to accept it`,
  ];
}

/** Omits other nested lines, where `user` or `group` is a label or a login, and removes the indentation. */
function processSettingsOf(text: string): string {
  return text
    .split(/^(?=[^\s#])/m)
    .map((block) => (PROCESS_BLOCK.test(block) || /^[\s#]/.test(block) ? block : block.split("\n", 1)[0]))
    .join("\n")
    .replaceAll(/^[ \t]+/gm, "");
}
