/** The files that receive the stdout and stderr of a background daemon. */
import { closeSync, mkdirSync, openSync, readSync, fstatSync } from "node:fs";
import { join } from "node:path";
import { causedBy } from "../errors.js";

export type LogStream = "stdout" | "stderr";

export function logFilePath(logDir: string, program: string, stream: LogStream): string {
  return join(logDir, `${program}.${stream}.log`);
}

export type OpenLogs = {
  readonly stdout: number;
  readonly stderr: number;
  /** The last `maxBytes` of what was written to stderr since it was opened. */
  readonly tail: (maxBytes: number) => string;
  readonly close: () => void;
};

/**
 * Opens both files in append mode, so that concurrent writers do not overwrite each other, and writing resumes at the
 * start after logrotate's `copytruncate`. @throws ClusterduckError DISK_FAILED
 */
export function openLogs(logDir: string, program: string): OpenLogs {
  const stderrPath = logFilePath(logDir, program, "stderr");
  try {
    mkdirSync(logDir, { recursive: true });
    const stdout = openSync(logFilePath(logDir, program, "stdout"), "a", 0o640);
    const stderr = openSync(stderrPath, "a", 0o640);
    const from = fstatSync(stderr).size;
    return {
      stdout,
      stderr,
      tail: (maxBytes) => readTail(stderrPath, from, maxBytes),
      close: () => {
        closeSync(stdout);
        closeSync(stderr);
      },
    };
  } catch (cause) {
    const hint = "Set log_dir to a directory that this user can write to";
    throw causedBy(cause, "DISK_FAILED", `Cannot open log files in "${logDir}"`, hint);
  }
}

function readTail(path: string, from: number, maxBytes: number): string {
  const file = openSync(path, "r");
  try {
    const { size } = fstatSync(file);
    const start = Math.max(from, size - maxBytes);
    const buffer = Buffer.alloc(Math.max(0, size - start));
    const length = readSync(file, buffer, 0, buffer.length, start);
    return buffer.toString("utf8", 0, length);
  } finally {
    closeSync(file);
  }
}
