/* What must survive when clusterduck replaces a file that it did not write. */
import type { ApplyJob, ApplyTools } from "./apply-job.js";
import type { ProxyDriver } from "./driver.js";
import { pathsOf } from "./disk/managed-files.js";
import { keepOriginal, readOriginals } from "./disk/originals.js";

/** Ends each line that was carried over. Parsed back from files on disk, so the text must not change. */
const KEPT_MARK = " #\tkept from the original file";

export function markKept(lines: readonly string[], indentation = ""): string {
  return lines.map((line) => `${indentation}${line}${KEPT_MARK}\n`).join("");
}

/** The inverse of inserting `markKept`. A node's comment cannot imitate the mark, because it cannot contain a tab. */
export function withoutKept(text: string): string {
  if (!text.includes(KEPT_MARK)) return text;
  return text
    .split("\n")
    .filter((line) => !line.endsWith(KEPT_MARK))
    .join("\n");
}

export function isForeignFile(
  text: string | null,
  { isGenerated }: Pick<ProxyDriver, "isGenerated">,
): boolean {
  return text !== null && isGenerated?.(text) === false;
}

/**
 * The lines to carry over, from the newest original that has any. They are read from disk for each update, so that they
 * survive the loss of the state directory, and of either the file or its copies.
 */
export async function readKeptLines(
  path: string,
  onDisk: string | null,
  proxy: ProxyDriver,
): Promise<readonly string[]> {
  if (proxy.linesToKeep === undefined) return [];
  // An unreadable copy must not block updates: the file itself has the kept lines too.
  const copies = (await readOriginals(path).catch(() => [])).map(({ text }) => text);
  for (const text of isForeignFile(onDisk, proxy) ? [onDisk ?? "", ...copies] : copies) {
    const lines = proxy.linesToKeep(text);
    if (lines.length > 0) return lines;
  }
  if (onDisk?.includes(KEPT_MARK) !== true) return [];
  return onDisk
    .split("\n")
    .flatMap((line) => (line.endsWith(KEPT_MARK) ? line.slice(0, -KEPT_MARK.length).trim() : []));
}

/** Copies the user's files that this job replaces. @throws ClusterduckError DISK_FAILED. */
export async function keepOriginals(
  { target, proxy }: ApplyTools,
  { desired, stored, onDisk }: ApplyJob,
): Promise<void> {
  // State files of older versions do not list the paths.
  const written =
    stored.written ?? (stored.validated === "" && stored.loaded === null ? [] : pathsOf(target));
  const isOriginal = (path: string): boolean => {
    if (desired.owned === "markers") return stored.adopted === null;
    return proxy.isGenerated === undefined ? !written.includes(path) : isForeignFile(onDisk, proxy);
  };
  for (const path of pathsOf(target).filter(isOriginal)) await keepOriginal(path);
}
