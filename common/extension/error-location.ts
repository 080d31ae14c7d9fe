import { realpathSync, statSync } from "node:fs";
import { dirname, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { tryOr } from "../errors.js";

/**
 * A stack frame, or the `FILE:LINE` that Node.js prints above a syntax error.
 * `importModule` is the launcher's frame, which newer Node.js versions list in an error of loading.
 */
const POSITION =
  /^(?: {4}at (?!importModule )(?:async |[^(\n]{1,200}\()?)?((?:file:|\/)[^:\n]+):(\d+)(?::\d+\)?)?$/gm;

/** A bundle's frames have no path. This folder's appear when clusterduck runs from its sources. */
const OWN_FOLDER = dirname(fileURLToPath(import.meta.url));

/**
 * Prefixes a message with the first position in `trace` that is in the module's own code, not in a library:
 * `lib/queue.mjs:5: MESSAGE`. The file is relative to the module's folder.
 */
export function withLocation(message: string, trace: string, modulePath: string): string {
  const folder = tryOr(() => folderOf(realpathSync(modulePath)), dirname(modulePath));
  for (const [, name = "", line] of trace.matchAll(POSITION)) {
    const path = tryOr(() => fileURLToPath(name), name);
    const file = relative(folder, path);
    if (dirname(path) !== OWN_FOLDER && !file.includes("node_modules/")) return `${file}:${line}: ${message}`;
  }
  return message;
}

function folderOf(path: string): string {
  return statSync(path).isDirectory() ? path : dirname(path);
}
