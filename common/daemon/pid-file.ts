import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { ClusterduckError, messageOf } from "../errors.js";
import { irregularFile } from "../system/irregular-file.js";
import { identify, isRunning } from "../process/processes.js";
import type { ProcessId } from "../process/processes.js";

/** Another starter holds the lock for a moment: how often we look again, and after how long, milliseconds. */
const ATTEMPTS = 100;
const PAUSE_MS = 10;

export type PidFile = {
  readonly path: string;
  /** Removes the file if it is still ours. Idempotent. */
  remove(): void;
};

/**
 * Claims a pid file for a process: `PID START BOOT` on one line. It appears whole or not at all, and a
 * file whose process is gone is replaced.
 * @throws ClusterduckError ALREADY_RUNNING, or DISK_FAILED when it cannot be written.
 */
export function claimPidFile(path: string, program: string, pid: number = process.pid): PidFile {
  const own = identify(pid);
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
    throw new ClusterduckError("DISK_FAILED", `Cannot write pid file "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
      hint: "Set pid_file to a path in a directory that this user can write to",
    });
  }
  if (holder !== null) throw alreadyRunning(program, path, holder.pid);
  return { path, remove: () => removeIfOwn(path, own) };
}

/** Who a pid file names; null when there is none, or one that was written by other hands. */
export function readPidFile(path: string): ProcessId | null {
  return holderIn(readText(path) ?? "");
}

/** Removes a pid file whose process is gone, unless somebody takes it over at this moment. */
export function removeStalePidFile(path: string): void {
  whileStale(path, () => rmSync(path));
}

function readText(path: string): string | null {
  try {
    return readFileSync(path, "utf8");
  } catch (thrown) {
    if (isCode(thrown, "ENOENT")) return null;
    throw new ClusterduckError("DISK_FAILED", `Cannot read pid file "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
}

function holderIn(text: string): ProcessId | null {
  const match = /^(\d+) (\d*) ([0-9a-f-]*)\n$/.exec(text);
  if (match === null) return null;
  const [, pid, start = "", boot = ""] = match;
  return { pid: Number(pid), start, boot };
}

/** Also so that nobody waits for what comes out of a pipe. */
function assertRegular(path: string): void {
  const irregular = irregularFile(path);
  if (irregular === null) return;
  throw new ClusterduckError("DISK_FAILED", `Cannot write pid file "${path}": it is ${irregular}`, {
    hint: "Set pid_file to a regular file, or to a path that does not exist yet",
  });
}

/** Makes the file ours; else tells whose it is. */
function claim(path: string, own: ProcessId): ProcessId | null {
  const draft = `${path}.${process.pid}.new`;
  removeQuietly(draft);
  try {
    // Through no link that somebody has put there.
    writeFileSync(draft, format(own), { mode: 0o644, flag: "wx" });
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (linkNew(draft, path)) return null;
      const holder = readPidFile(path);
      if (holder !== null && isRunning(holder)) return holder;
      if (whileStale(path, () => renameSync(draft, path))) return null;
    }
  } finally {
    removeQuietly(draft);
  }
  throw new ClusterduckError(
    "ALREADY_RUNNING",
    `Cannot write pid file "${path}": other processes keep replacing it`,
  );
}

/** Unlike a rename, a link fails when the name is taken: of two starters one wins. */
function linkNew(draft: string, path: string): boolean {
  try {
    linkSync(draft, path);
    return true;
  } catch (thrown) {
    if (isCode(thrown, "EEXIST")) return false;
    throw thrown;
  }
}

/**
 * Replaces or removes a stale file, and tells whether it did. Only the holder of a lock does so: between a look at the
 * file and its removal another starter could have made it his. The lock is a pid file too, so one that was left behind
 * is taken over in the same way.
 */
function whileStale(path: string, act: () => void): boolean {
  const text = readText(path);
  const self = identify(process.pid);
  if (text === null || self === null) return false;
  const lock = `${path}.lock`;
  if (claim(lock, self) !== null) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
    return false;
  }
  try {
    const holder = holderIn(text);
    if (holder !== null && isRunning(holder)) return false;
    // The same still, after its process was seen to be gone: nobody but us changes it now.
    if (readText(path) !== text) return false;
    act();
    return true;
  } finally {
    rmSync(lock, { force: true });
  }
}

function removeIfOwn(path: string, own: ProcessId): void {
  const holder = readPidFile(path);
  if (holder?.pid === own.pid && holder.start === own.start) rmSync(path, { force: true });
}

/** Even `force` throws when a part of the path is a file; the error that led here matters more. */
function removeQuietly(path: string): void {
  try {
    rmSync(path, { force: true });
  } catch {
    // Nothing of ours is left there then.
  }
}

function isCode(thrown: unknown, code: string): boolean {
  return thrown instanceof Error && "code" in thrown && thrown.code === code;
}

function format({ pid, start, boot }: ProcessId): string {
  return `${pid} ${start} ${boot}\n`;
}

function alreadyRunning(program: string, path: string, pid: number): ClusterduckError {
  return new ClusterduckError(
    "ALREADY_RUNNING",
    `Cannot start ${program}: it is already running with pid ${pid} (pid file "${path}")`,
    { hint: `Stop it first: ${program} stop` },
  );
}
