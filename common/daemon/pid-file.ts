import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { ClusterduckError, causedBy, hasCode, tryOr } from "../errors.js";
import { describeIrregularFile } from "../system/irregular-file.js";
import { identifyProcess, isRunning } from "../process/processes.js";
import type { ProcessId } from "../process/processes.js";

/** How often to try claiming the file while another process briefly holds the lock. */
const ATTEMPTS = 100;
const RETRY_DELAY_MS = 10;

export type PidFile = {
  /** Removes the file if it still names the claiming process. Idempotent. */
  remove(): void;
};

/**
 * Atomically creates a pid file with the line `PID START BOOT`, replacing a stale one.
 * @throws ClusterduckError ALREADY_RUNNING, or DISK_FAILED if it cannot be written.
 */
export function claimPidFile(path: string, program: string, pid: number = process.pid): PidFile {
  const own = identifyProcess(pid);
  if (own === null)
    throw new ClusterduckError(
      "NOT_RUNNING",
      `Cannot write pid file "${path}": process ${pid} does not exist`,
    );
  assertRegular(path);
  let holder: ProcessId | null;
  try {
    mkdirSync(dirname(path), { recursive: true });
    holder = claim(path, own);
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) throw thrown;
    const hint = "Set pid_file to a path in a directory that this user can write to";
    throw causedBy(thrown, "DISK_FAILED", `Cannot write pid file "${path}"`, hint);
  }
  if (holder !== null)
    throw new ClusterduckError(
      "ALREADY_RUNNING",
      `Cannot start ${program}: it is already running with pid ${holder.pid} (pid file "${path}")`,
      `Stop it first: ${program} stop`,
    );
  const remove = (): void => {
    const current = readPidFile(path);
    if (current?.pid === own.pid && current.start === own.start) rmSync(path, { force: true });
  };
  return { remove };
}

/** The process that the pid file names. Null if the file is missing or in another format. */
export function readPidFile(path: string): ProcessId | null {
  return parsePidFile(readText(path) ?? "");
}

/** Removes a pid file whose process has exited, unless another process is claiming it. */
export function removeStalePidFile(path: string): void {
  runIfStale(path, () => rmSync(path));
}

function readText(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT")) return null;
    throw causedBy(thrown, "DISK_FAILED", `Cannot read pid file "${path}"`);
  }
}

function parsePidFile(text: string): ProcessId | null {
  const match = /^(\d+) (\d*) ([0-9a-f-]*)\n$/.exec(text);
  if (match === null) return null;
  const [, pid, start = "", boot = ""] = match;
  return { pid: Number(pid), start, boot };
}

/** Rejects anything but a regular file or a missing one. Reading a FIFO, for example, would block. */
function assertRegular(path: string): void {
  const irregular = describeIrregularFile(path);
  if (irregular === null) return;
  throw new ClusterduckError("DISK_FAILED", `Cannot write pid file "${path}": it is ${irregular}`, {
    hint: "Set pid_file to a regular file, or to a path that does not exist yet",
  });
}

/** Tries to create the pid file. Returns null on success, or else the running process that holds it. */
function claim(path: string, own: ProcessId): ProcessId | null {
  const tempPath = `${path}.${process.pid}.new`;
  removeQuietly(tempPath);
  try {
    // "wx" does not follow a planted symlink.
    writeFileSync(tempPath, `${own.pid} ${own.start} ${own.boot}\n`, { mode: 0o644, flag: "wx" });
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (linkNew(tempPath, path)) return null;
      const holder = readPidFile(path);
      if (holder !== null && isRunning(holder)) return holder;
      if (runIfStale(path, () => renameSync(tempPath, path))) return null;
    }
  } finally {
    removeQuietly(tempPath);
  }
  throw new ClusterduckError(
    "ALREADY_RUNNING",
    `Cannot write pid file "${path}": other processes keep replacing it`,
  );
}

/** Creates `path` as a hard link; false if it exists. Unlike with a rename, only one concurrent process wins. */
function linkNew(tempPath: string, path: string): boolean {
  try {
    linkSync(tempPath, path);
    return true;
  } catch (thrown) {
    if (hasCode(thrown, "EEXIST")) return false;
    throw thrown;
  }
}

/**
 * Runs `action` if the file is stale, and returns whether it did. A lock keeps another process from claiming the file
 * between the check and `action`. The lock is itself a pid file, so a stale lock is replaced in the same way.
 */
function runIfStale(path: string, action: () => void): boolean {
  const text = readText(path);
  const self = identifyProcess(process.pid);
  if (text === null || self === null) return false;
  const lock = `${path}.lock`;
  if (claim(lock, self) !== null) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_DELAY_MS);
    return false;
  }
  try {
    const holder = parsePidFile(text);
    if (holder !== null && isRunning(holder)) return false;
    // The file may have been replaced before the lock was taken.
    if (readText(path) !== text) return false;
    action();
    return true;
  } finally {
    rmSync(lock, { force: true });
  }
}

/** Ignores all errors: `force` still throws if a path component is a file, which would hide the original error. */
function removeQuietly(path: string): void {
  tryOr(() => rmSync(path, { force: true }), undefined);
}
