import { link, readFile, rename, rm, unlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { randomUUID } from "node:crypto";
import { ClusterduckError, hasCode, causedBy } from "../../../common/errors.js";
import { bootId, identifyProcess, isRunning } from "../../../common/process/processes.js";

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
  const { pid } = process;
  const self = { pid, startedAt: identifyProcess(pid)?.start ?? "", bootId: bootId(), nonce: randomUUID() };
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
    await rm(claim, { force: true });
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
    await rm(claim, { force: true });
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
    await link(temporary, path).finally(() => rm(temporary, { force: true }));
    return true;
  } catch (thrown) {
    if (hasCode(thrown, "EEXIST")) return false;
    const action = `Cannot create lock "${path}"`;
    if (!hasCode(thrown, "ENOSPC"))
      throw causedBy(thrown, "DISK_FAILED", action, "The directory must exist and be writable by this user");
    const hint = "Free space on that file system, then start the coordinator again";
    throw causedBy(thrown, "DISK_FULL", action, hint);
  }
}

/** Reads a lock or claim file. Null if it does not exist, "unreadable" if a crash left it without valid content. */
async function readHolder(path: string): Promise<Holder | "unreadable" | null> {
  let text: string;
  try {
    text = await readFile(path, "utf8");
  } catch (thrown) {
    if (hasCode(thrown, "ENOENT")) return null;
    throw causedBy(thrown, "DISK_FAILED", `Cannot read lock "${path}"`);
  }
  try {
    const parsed = JSON.parse(text) as Partial<Holder> | null;
    if (typeof parsed?.pid !== "number" || !/^[0-9a-f-]{36}$/.test(parsed.nonce ?? "")) return "unreadable";
    return { startedAt: "", bootId: "", nonce: "", ...parsed, pid: parsed.pid };
  } catch {
    return "unreadable";
  }
}

function isAlive({ pid, startedAt, bootId: boot }: Holder): boolean {
  return isRunning({ pid, start: startedAt, boot });
}

function lockedError(directory: string, pid: number): ClusterduckError {
  return new ClusterduckError(
    "LOG_LOCKED",
    `Cannot open log "${directory}": it is locked by process ${pid}`,
    "Stop that process, or set coordinator.data_dir to another directory",
  );
}
