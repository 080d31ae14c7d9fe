/**
 * Log entries that an operator has chosen to skip, because no version can apply them and they prevent startup. The list
 * is a separate file in the data directory, because the log is never rewritten.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import { ClusterduckError, causedBy, hasCode } from "../../common/errors.js";
import { realDisk } from "../log/storage/disk.js";
import { readDirectory } from "../log/storage/read-directory.js";
import type { LogEntry, LogPosition } from "../log/replicated-log.js";

const SKIPPED_ENTRIES_FILE = "skipped-entries.json";

/** @throws ClusterduckError DISK_FAILED */
export async function readSkippedEntries(directory: string): Promise<readonly LogPosition[]> {
  const path = join(directory, SKIPPED_ENTRIES_FILE);
  try {
    return JSON.parse(await readFile(path, "utf8")) as readonly LogPosition[];
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT")) return [];
    throw causedBy(thrown, "DISK_FAILED", `Cannot read "${path}"`);
  }
}

/** From the next start on, the entry is applied as a no-op. @throws ClusterduckError DISK_FAILED */
export async function skipEntry(directory: string, { index, term }: LogPosition): Promise<void> {
  const others = (await readSkippedEntries(directory)).filter((each) => each.index !== index);
  const path = join(directory, SKIPPED_ENTRIES_FILE);
  try {
    await writeFileAtomic(path, `${JSON.stringify([...others, { index, term }])}\n`, { mode: 0o600 });
  } catch (thrown) {
    throw causedBy(thrown, "DISK_FAILED", `Cannot write "${path}"`);
  }
}

/** @throws ClusterduckError NOT_FOUND if the log has no command at that index, DISK_FAILED */
export async function readCommandEntry(directory: string, index: number): Promise<LogEntry> {
  const { entries } = (await readDirectory(realDisk, directory)).replay;
  const entry = entries.find((each) => each.index === index);
  if (entry?.kind === "command") return entry;
  const [first, last] = [entries[0]?.index ?? 0, entries.at(-1)?.index ?? 0];
  throw new ClusterduckError(
    "NOT_FOUND",
    entry === undefined
      ? `The log in "${directory}" has no entry ${index}: it holds entries ${first} to ${last}`
      : `Cannot skip entry ${index}: it is an internal Raft entry that every version can read`,
    "Use the entry number from the error that stopped the coordinator",
  );
}

export function cannotApplyError(index: number, thrown: unknown): ClusterduckError {
  const skipHint = `Only if no version can read the entry, skip it on every coordinator: duck-coordinator log skip ${index}`;
  const isNewer = thrown instanceof ClusterduckError && thrown.code === "VERSION_UNSUPPORTED";
  if (isNewer)
    return new ClusterduckError(thrown.code, thrown.message, {
      cause: thrown,
      hint: `${thrown.hint}. ${skipHint}`,
    });
  const hint = `Start the version of clusterduck that wrote the entry. ${skipHint}`;
  return causedBy(thrown, "LOG_CORRUPT", `Cannot apply log entry ${index}`, hint);
}
