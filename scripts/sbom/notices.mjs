/** Finds the licence notices that apply to the bundled files of a package. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";

const NOTICE_FILE =
  /(^|[-_.])((un)?licen[cs]e|notice|copying|copyright|patents)|^third.?party.?(licen|notice)/i;
const SOURCE_FILE = /\.([cm]?[jt]sx?|css)$/;
const NOTICE_WORDS = /copyright|©|\(c\) \d{4}|\blicen[cs]ed?\b|@preserve/i;
/** A block comment, or consecutive line comments. The lookbehind excludes URLs and glob patterns. */
const COMMENT = /(?<![\w:"'`*/.\\])(?:\/\*[\s\S]*?\*\/|\/\/.*(?:\r?\n[ \t]*\/\/.*)*)/g;

/**
 * Returns the licence and NOTICE files in every folder above a bundled file, then the notices in those files' comments.
 * @param {string} folder The package.
 * @param {readonly string[]} files Relative to `folder`.
 */
export function noticesOf(folder, files) {
  const parents = new Set(["."]);
  for (const file of files) for (let at = dirname(file); at !== "."; at = dirname(at)) parents.add(at);
  return [
    ...[...parents].flatMap((parent) => readNoticeFiles(join(folder, parent), NOTICE_FILE)),
    ...files.flatMap((file) => noticesInComments(join(folder, file))),
  ].map((text) => text.replaceAll("\r", "").trim());
}

/** @param {string} file @returns {string[]} */
export function noticesInComments(file) {
  if (!SOURCE_FILE.test(file)) return [];
  const source = readFileSync(file, "utf8");
  if (!NOTICE_WORDS.test(source)) return [];
  return (source.match(COMMENT) ?? []).filter((comment) => NOTICE_WORDS.test(comment));
}

/** A folder with a matching name, such as LICENSES/, is read completely. @param {string} folder @param {RegExp} pattern @returns {string[]} */
function readNoticeFiles(folder, pattern) {
  return readdirSync(folder)
    .filter((name) => pattern.test(name) && !SOURCE_FILE.test(name) && !name.endsWith(".map"))
    .sort()
    .map((name) => join(folder, name))
    .flatMap((path) =>
      statSync(path).isDirectory() ? readNoticeFiles(path, /^/) : readFileSync(path, "utf8"),
    );
}
