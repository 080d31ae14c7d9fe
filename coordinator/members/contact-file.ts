/** The file in which a coordinator keeps its last contact with a leader, so that it knows after a restart. */
import { constants } from "node:fs";
import { open, readFile } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";

/** Times are Unix milliseconds. */
export type LeaderContact = {
  readonly atMs: number;
  readonly term: number;
  /** The timestamp of the last applied log entry. A state that is older than this was restored from a backup. */
  readonly entryAtMs: number;
};

export interface ContactStore {
  /** Null if the file is missing or damaged. Never rejects. */
  read(): Promise<LeaderContact | null>;
  write(contact: LeaderContact): Promise<void>;
  close(): Promise<void>;
}

const FILE_BYTES = 128;

/**
 * The file has a fixed length and is overwritten in place, so a crash cannot leave it empty, and a write needs no free
 * space. It is not synced: a lost write only makes a gap start earlier.
 */
export function contactFile(directory: string): ContactStore {
  const path = join(directory, "last-contact.json");
  let file: FileHandle | null = null;
  return {
    read: () =>
      readFile(path, "utf8")
        .then(parseContact)
        .catch(() => null),
    write: async (contact) => {
      file ??= await open(path, constants.O_WRONLY | constants.O_CREAT, 0o600);
      await file.write(`${JSON.stringify(contact).padEnd(FILE_BYTES - 1)}\n`, 0);
    },
    close: async () => file?.close(),
  };
}

function parseContact(text: string): LeaderContact | null {
  const { atMs, term, entryAtMs } = JSON.parse(text.slice(0, FILE_BYTES)) as LeaderContact;
  return [atMs, term, entryAtMs].every(Number.isFinite) ? { atMs, term, entryAtMs } : null;
}
