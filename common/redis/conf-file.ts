/** Reads redis.conf and sentinel.conf by the rules of Redis and Valkey. */
import { readdir, readFile } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";

import { ClusterduckError, messageOf } from "../errors.js";
import { matchesGlob } from "./glob.js";
import { splitArguments } from "./resp/split-arguments.js";

export type ConfDirective = {
  /** In lower case, such as `port` or `sentinel monitor`. */
  readonly name: string;
  readonly args: readonly string[];
  /** FILE:LINE */
  readonly place: string;
  readonly isIncluded?: true;
  /** Why the file of an `include` could not be read. */
  readonly failure?: string;
};

/** Like `directivesIn`, and follows `include`. The `dir` directives of the result are absolute. */
export async function loadConfFile(text: string, file: string): Promise<readonly ConfDirective[]> {
  const all: ConfDirective[] = [];
  // The server's working directory before the first `dir` is unknown.
  let dir = dirname(resolve(file));
  const add = async (directives: readonly ConfDirective[], parents: readonly string[]): Promise<void> => {
    for (const directive of directives) {
      const [path = ""] = directive.args;
      if (directive.name === "dir") all.push({ ...directive, args: [(dir = resolve(dir, path))] });
      else if (directive.name === "include") await include(directive, resolve(dir, path), parents);
      else all.push(parents.length > 1 ? { ...directive, isIncluded: true } : directive);
    }
  };
  const include = async (line: ConfDirective, pattern: string, parents: readonly string[]): Promise<void> => {
    try {
      for (const path of await pathsMatching(pattern)) {
        if (parents.includes(path))
          throw new ClusterduckError("CONFIG_INVALID", `${line.place}: ${path} includes itself`);
        await add(directivesIn(await readFile(path, "utf8"), path), [...parents, path]);
      }
    } catch (thrown) {
      if (thrown instanceof ClusterduckError) throw thrown;
      // The file may have been copied from another host, and the part that is missing may not matter.
      all.push({ ...line, failure: messageOf(thrown) });
    }
  };
  await add(directivesIn(text, file), [resolve(file)]);
  return all;
}

/** @throws ClusterduckError CONFIG_INVALID, without the line's text, which may be a password. */
export function directivesIn(text: string, file: string): readonly ConfDirective[] {
  return text.split("\n").flatMap((line, at) => {
    const place = `${file}:${at + 1}`;
    const words = line.trim().startsWith("#") ? [] : wordsOf(line);
    if (words === null)
      throw new ClusterduckError("CONFIG_INVALID", `${place}: a quote is not closed, or text follows it`, {
        hint: "Put the whole value in one pair of quotes",
      });
    const length = words[0]?.toLowerCase() === "sentinel" ? 2 : 1;
    const name = words.slice(0, length).join(" ").toLowerCase();
    return words.length === 0 ? [] : { name, args: words.slice(length), place };
  });
}

/** Sentinel rewrites these lines without quotes, even if the value has blanks or quotes of its own. */
const REWRITTEN =
  /^(sentinel (?:(?:auth-pass|auth-user|[a-z-]+-script) [^ "']+|sentinel-pass|sentinel-user)) ([^\r]*)/;

function wordsOf(line: string): readonly string[] | null {
  const [, head, value = ""] = REWRITTEN.exec(line) ?? [];
  const isRaw = head !== undefined && splitArguments(value)?.length !== 1;
  return isRaw ? [...head.split(" "), value] : splitArguments(line);
}

async function pathsMatching(pattern: string): Promise<readonly string[]> {
  if (!/[*?[]/.test(pattern)) return [pattern];
  const last = basename(pattern).replaceAll("[!", "[^");
  const paths: string[] = [];
  for (const folder of await pathsMatching(dirname(pattern))) {
    const names = await (folder === dirname(pattern) ? readdir(folder) : readdir(folder).catch(() => []));
    for (const name of names.sort())
      if (matchesGlob(last, name) && (last.startsWith(".") || !name.startsWith(".")))
        paths.push(join(folder, name));
  }
  return paths;
}
