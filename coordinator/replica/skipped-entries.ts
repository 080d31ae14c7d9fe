/**
 * Entries that no version can apply, and that an operator has therefore left out: a coordinator that meets one does not
 * start, and would never again. Beside the log, as the log itself is not rewritten.
 */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import writeFileAtomic from "write-file-atomic";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { realDisk } from "../log/storage/disk.js";
import { readDirectory } from "../log/storage/read-directory.js";
import type { LogEntry, LogPosition } from "../log/replicated-log.js";

const FILE = "skipped-entries.json";

/** @throws ClusterduckError DISK_FAILED */
export async function readSkipped(directory: string): Promise<readonly LogPosition[]> {
  const path = join(directory, FILE);
  try {
    return JSON.parse(await readFile(path, "utf8")) as readonly LogPosition[];
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw new ClusterduckError("DISK_FAILED", `Cannot read "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}

/** From the next start on, the entry there changes nothing. @throws ClusterduckError DISK_FAILED */
export async function skipEntry(directory: string, { index, term }: LogPosition): Promise<void> {
  const others = (await readSkipped(directory)).filter((each) => each.index !== index);
  const path = join(directory, FILE);
  try {
    await writeFileAtomic(path, `${JSON.stringify([...others, { index, term }])}\n`, { mode: 0o600 });
  } catch (thrown) {
    throw new ClusterduckError("DISK_FAILED", `Cannot write "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}

/** @throws ClusterduckError NOT_FOUND where the log has no such command, DISK_FAILED */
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
    { hint: "Use the entry number from the error that stopped the coordinator" },
  );
}

/** What a start ends with that cannot apply an entry. */
export function cannotApply(index: number, thrown: unknown): ClusterduckError {
  const skip = `Only if no version can read the entry, skip it on every coordinator: duck-coordinator log skip ${index}`;
  const isNewer = thrown instanceof ClusterduckError && thrown.code === "VERSION_UNSUPPORTED";
  if (isNewer)
    return new ClusterduckError(thrown.code, thrown.message, {
      cause: thrown,
      hint: `${thrown.hint}. ${skip}`,
    });
  return new ClusterduckError("LOG_CORRUPT", `Cannot apply log entry ${index}: ${messageOf(thrown)}`, {
    cause: thrown,
    hint: `Start the version of clusterduck that wrote the entry. ${skip}`,
  });
}
