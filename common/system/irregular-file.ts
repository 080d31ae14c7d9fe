import { lstatSync, readlinkSync } from "node:fs";
import type { Stats } from "node:fs";

/**
 * Describes a path that is not a regular file, for error messages: `a device`, `a symbolic link to "/x"`. Callers must
 * not replace it. Returns null for a regular file, and for a missing or inaccessible one, which a later write reports.
 */
export function describeIrregularFile(path: string): string | null {
  try {
    const stats = lstatSync(path);
    return stats.isSymbolicLink() ? `a symbolic link to "${readlinkSync(path)}"` : describeIrregular(stats);
  } catch {
    return null;
  }
}

/** Like `describeIrregularFile`, for the result of `stat`. */
export function describeIrregular(stats: Stats): string | null {
  if (stats.isFile()) return null;
  if (stats.isDirectory()) return "a directory";
  if (stats.isFIFO()) return "a named pipe";
  if (stats.isSocket()) return "a socket";
  return "a device";
}
