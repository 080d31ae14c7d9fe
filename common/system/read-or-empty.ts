import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tryOr } from "../errors.js";

/** The file's text. Empty if it is missing or unreadable. */
export function readOrEmpty(path: string): Promise<string> {
  return readFile(path, "utf8").catch(() => "");
}

/** Like `readOrEmpty`, for a path below /proc. Synchronous, because those files never block. */
export function readProcFile(path: string): string {
  return tryOr(() => readFileSync(`/proc/${path}`, "utf8"), "");
}

/** Parses a JSON file without validating it. Null if the file is missing or incomplete. */
export function readJsonOrNull<Content>(path: string): Content | null {
  return tryOr(() => JSON.parse(readFileSync(path, "utf8")) as Content, null);
}
