import { lstatSync, readlinkSync } from "node:fs";
import type { Stats } from "node:fs";

/**
 * Describes what is at a path unless it is a regular file: `a device`, `a symbolic link to "/x"`. Callers must not
 * replace such a thing. Also null if the path is missing or inaccessible, which a later write reports.
 */
export function irregularFile(path: string): string | null {
  try {
    const stats = lstatSync(path);
    return stats.isSymbolicLink() ? `a symbolic link to "${readlinkSync(path)}"` : describeIrregular(stats);
  } catch {
    return null;
  }
}

/** Like `irregularFile`, for the result of `stat`. */
export function describeIrregular(stats: Stats): string | null {
  if (stats.isFile()) return null;
  if (stats.isDirectory()) return "a directory";
  if (stats.isFIFO()) return "a named pipe";
  if (stats.isSocket()) return "a socket";
  return "a device";
}
