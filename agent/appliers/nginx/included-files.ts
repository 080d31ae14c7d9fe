/** Reads the files that nginx's `include` directives name. */
import { readFileSync, readdirSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";

import { directivesOf } from "../../../common/config/proxies/lines/nginx-directives.js";

type Directives = readonly (readonly string[])[];

/**
 * The directives in the files that the lines include, directly or through other files. Null if a file cannot be read.
 * @param folder The main file's directory, where relative paths start.
 * @param depthMax Leaves out the directives in more deeply nested blocks.
 */
export function includedDirectives(
  lines: readonly string[],
  folder: string,
  depthMax: number,
): Directives | null {
  const filesOf = (directives: Directives): readonly string[] =>
    directives.flatMap(([name, path = ""]) => (name === "include" ? expand(resolve(folder, path)) : []));
  try {
    const found: Directives[] = [];
    const files = new Set(filesOf(directivesOf(lines, depthMax)));
    for (const file of files) {
      // Reading a pipe would block the process.
      if (!statSync(file).isFile()) continue;
      const directives = directivesOf([readFileSync(file, "utf8")], depthMax);
      found.push(directives);
      for (const nested of filesOf(directives)) files.add(nested);
    }
    return found.flat();
  } catch {
    return null;
  }
}

/** Expands wildcards as glob(3) does: they match no hidden file, and may match nothing. */
function expand(path: string): readonly string[] {
  if (!/[*?[]/.test(path)) return [path];
  const mask = basename(path);
  const source = mask
    .replaceAll(/[\\$.+(){}|]/g, "\\$&")
    .replaceAll("?", ".")
    .replaceAll("*", ".*")
    .replaceAll("[!", "[^");
  const pattern = new RegExp(`^${mask.startsWith(".") ? "" : "(?!\\.)"}${source}$`);
  return expand(dirname(path))
    .filter((folder) => statSync(folder, { throwIfNoEntry: false })?.isDirectory())
    .flatMap((folder) =>
      readdirSync(folder)
        .filter((name) => pattern.test(name))
        .map((name) => join(folder, name)),
    );
}
