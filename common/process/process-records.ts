/** JSON files about processes that outlive their parent. No fsync, because a host crash ends those processes too. */
import { readFileSync } from "node:fs";
import writeFileAtomic from "write-file-atomic";
import { tryOr } from "../errors.js";

const OPTIONS = { fsync: false, mode: 0o600 } as const;

/** Parses a record. Null if the file is missing, or corrupt after a host crash. */
export function readProcessRecord<Content>(path: string): Content | null {
  return tryOr(() => JSON.parse(readFileSync(path, "utf8")) as Content, null);
}

/** Writes synchronously and atomically. @throws the file system's error. */
export function writeProcessRecord(path: string, record: object): void {
  writeFileAtomic.sync(path, JSON.stringify(record), OPTIONS);
}
