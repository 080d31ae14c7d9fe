import { readFileSync } from "node:fs";
import { link, readFile, rename, unlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { randomUUID } from "node:crypto";
import { ClusterduckError, messageOf } from "../../../common/errors.js";

export interface DiskLock {
  release(): Promise<void>;
}

/** The process that holds the lock. The start time distinguishes it from a later process with the same pid. */
type Holder = {
  readonly pid: number;
  /** Process start time in clock ticks since boot. Empty if the system does not report it. */
  readonly startedAt: string;
  readonly bootId: string;
  readonly nonce: string;
};

const LOCK_FILE = "LOCK";

/**
 * Locks a directory for this process. Node has no flock, so the lock is a file that identifies its holder, and a stale
 * lock is taken over. Two processes cannot both take over the same stale lock: each must first create a claim file
 * named after the dead holder's nonce, and then check that the lock is unchanged.
 * @throws ClusterduckError LOG_LOCKED with the holder's pid.
 */
export async function lockDirectory(directory: string): Promise<DiskLock> {
  const path = join(directory, LOCK_FILE);
  const self = describeSelf();
  const text = JSON.stringify(self);
  for (;;) {
    if (await createExclusively(path, text)) return { release: () => release(path, self) };
    const holder = await readHolder(path);
    if (holder === null) continue;
    if (holder !== "unreadable" && isAlive(holder)) throw lockedError(directory, holder.pid);
    if (await takeOver(directory, holder, text)) return { release: () => release(path, self) };
  }
}

async function takeOver(directory: string, stale: Holder | "unreadable", text: string): Promise<boolean> {
  const path = join(directory, LOCK_FILE);
  const nonce = stale === "unreadable" ? "unreadable" : stale.nonce;
  const claim = join(directory, `${LOCK_FILE}.claim-${nonce}`);
  if (!(await createExclusively(claim, text))) {
    const claimant = await readHolder(claim);
    if (claimant === null) return false;
    if (claimant !== "unreadable" && isAlive(claimant)) throw lockedError(directory, claimant.pid);
    await removeIfExists(claim);
    return false;
  }
  try {
    const holder = await readHolder(path);
    const isUnchanged = holder === "unreadable" ? stale === "unreadable" : holder?.nonce === nonce;
    if (!isUnchanged) return false;
    const next = join(directory, `${LOCK_FILE}.next-${nonce}`);
    await writeFile(next, text, { mode: 0o600 });
    await rename(next, path);
    return true;
  } finally {
    await removeIfExists(claim);
  }
}

async function release(path: string, self: Holder): Promise<void> {
  try {
    const holder = await readHolder(path);
    if (holder !== null && holder !== "unreadable" && holder.nonce === self.nonce) await unlink(path);
  } catch {
    // The disk failed or is read-only. Throwing would hide the cause, and a stale lock is taken over anyway.
  }
}

/** Creates the file atomically with its content, because a partly written lock would look stale. */
async function createExclusively(path: string, text: string): Promise<boolean> {
  const temporary = `${path}.${randomUUID()}`;
  try {
    await writeFile(temporary, text, { flag: "wx", mode: 0o600 });
    try {
      await link(temporary, path);
      return true;
    } finally {
      await removeIfExists(temporary);
    }
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "EEXIST") return false;
    const isFull = (thrown as NodeJS.ErrnoException).code === "ENOSPC";
    throw new ClusterduckError(
      isFull ? "DISK_FULL" : "DISK_FAILED",
      `Cannot create lock "${path}": ${messageOf(thrown)}`,
      {
        cause: thrown,
        hint: isFull
          ? "Free space on that file system, then start the coordinator again"
          : "The directory must exist and be writable by this user",
      },
    );
  }
}

/** Reads a lock or claim file. Null if it does not exist, "unreadable" if a crash left it without valid content. */
async function readHolder(path: string): Promise<Holder | "unreadable" | null> {
  let text: string;
  try {
    text = await readFile(path, "utf8");
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw new ClusterduckError("DISK_FAILED", `Cannot read lock "${path}": ${messageOf(thrown)}`, {
      cause: thrown,
    });
  }
  try {
    const parsed = JSON.parse(text) as Partial<Holder> | null;
    if (typeof parsed?.pid !== "number" || !/^[0-9a-f-]{36}$/.test(parsed.nonce ?? "")) return "unreadable";
    return {
      pid: parsed.pid,
      startedAt: parsed.startedAt ?? "",
      bootId: parsed.bootId ?? "",
      nonce: parsed.nonce ?? "",
    };
  } catch {
    return "unreadable";
  }
}

async function removeIfExists(path: string): Promise<void> {
  try {
    await unlink(path);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "ENOENT") throw thrown;
  }
}

function isAlive(holder: Holder): boolean {
  if (holder.bootId !== bootId()) return false;
  try {
    process.kill(holder.pid, 0);
  } catch (thrown) {
    // EPERM means that the process exists but belongs to another user.
    if ((thrown as NodeJS.ErrnoException).code === "ESRCH") return false;
  }
  return startTimeOf(holder.pid) === holder.startedAt;
}

function describeSelf(): Holder {
  return { pid: process.pid, startedAt: startTimeOf(process.pid), bootId: bootId(), nonce: randomUUID() };
}

/** Reads field 22 of /proc/PID/stat. Field 2 may contain spaces and parentheses. A zombie counts as exited. */
function startTimeOf(pid: number): string {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" ? "exited" : (fields[19] ?? "");
  } catch {
    return "";
  }
}

function bootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  } catch {
    return "";
  }
}

function lockedError(directory: string, pid: number): ClusterduckError {
  return new ClusterduckError(
    "LOG_LOCKED",
    `Cannot open log "${directory}": it is locked by process ${pid}`,
    { hint: "Stop that process, or set coordinator.data_dir to another directory" },
  );
}
