/**
 * What a host knows of processes that outlive those who started them. Notes outlive processes, too, but not hosts: one that
 * went down took all processes with it. So nothing is synced.
 */
import { readFileSync } from "node:fs";
import writeFileAtomic from "write-file-atomic";

const OPTIONS = { fsync: false, mode: 0o600 } as const;

/** Null: not there, or of a host that lost its power: nothing of it runs any more. */
export function readNote<Note>(path: string): Note | null {
  try {
    return JSON.parse(readFileSync(path, "utf8")) as Note;
  } catch {
    return null;
  }
}

/** For what must stand there before the next thing happens. @throws Error of the disk. */
export function writeNoteNow(path: string, note: object): void {
  writeFileAtomic.sync(path, JSON.stringify(note), OPTIONS);
}
