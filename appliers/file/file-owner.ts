import { createHash } from "node:crypto";
import { link, readFile, rename, stat, unlink, utimes, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import * as z from "zod";

import type { Clock } from "../../common/async/clock.js";
import { identify, isRunning } from "../../common/process/processes.js";
import { hasCode } from "./replace-file.js";

/** Who writes a file: a process for good, and where it keeps what it knows of the file. */
const ownerSchema = z.object({
  pid: z.number(),
  start: z.string(),
  boot: z.string(),
  stateDir: z.string(),
});
type Owner = z.infer<typeof ownerSchema>;

/**
 * A claim that nobody has renewed for so long is given up, though its process lives: the file left that
 * process's configuration. Longer than the time between two looks at a proxy, or two attempts. Milliseconds.
 */
const STALE_MS = 60_000;

/** Protocol constant: coordinators send this error to the leader, and released versions recognize it by this prefix. */
const MANAGED_ELSEWHERE = "Cannot manage ";

/** Whether a proxy stays as it is only because another process has its file. */
export function isManagedElsewhere(error: string): boolean {
  return error.startsWith(MANAGED_ELSEWHERE);
}

export interface FileOwner {
  /**
   * Claims the file for this process and state directory: two that write one file would undo each other's
   * work for ever, and put in place what only the other has validated. In words, who has it; null: we do.
   */
  claim(): Promise<string | null>;
  /** Says that we still have it, if we do. */
  renew(): Promise<void>;
}

export function fileOwner(path: string, stateDir: string, clock: Pick<Clock, "wallMs">): FileOwner {
  const claimPath = join(dirname(path), `.${basename(path)}.clusterduck-owner`);
  const self = identify(process.pid);
  // Without a process table nobody can tell a claim that stands from one that a crash left.
  const mine: Owner | null = self === null || self.start === "" ? null : { ...self, stateDir };
  const isMine = (owner: Owner): boolean =>
    owner.pid === mine?.pid && owner.start === mine.start && owner.stateDir === stateDir;
  const touch = async (): Promise<void> => {
    const now = new Date(clock.wallMs());
    await utimes(claimPath, now, now).catch(() => undefined);
  };
  const claim = async (): Promise<string | null> => {
    if (mine === null) return null;
    const known = await readFile(claimPath, "utf8").catch(() => "");
    const owner = parse(known);
    if (owner !== null && isMine(owner)) {
      await touch();
      return null;
    }
    const found = await stat(claimPath).catch(() => null);
    const age = clock.wallMs() - (found?.mtimeMs ?? 0);
    if (owner !== null && isRunning(owner) && Math.abs(age) < STALE_MS) {
      return `${MANAGED_ELSEWHERE}"${path}": process ${owner.pid} (state directory "${owner.stateDir}") already manages it; stop one of the two processes, or give them different files`;
    }
    // One that was not there before is somebody's who was faster.
    const isOld = known !== "" || found?.size === 0;
    if (isOld && !(await takeAway(claimPath, known, mine.pid))) return claim();
    // Coordinators of one host start together: the first link stands, and is whole when the others read it.
    const draft = `${claimPath}.${createHash("sha256").update(stateDir).digest("hex").slice(0, 8)}`;
    // Where no claim can be written the file cannot be either, and says why.
    await writeFile(draft, JSON.stringify(mine), { mode: 0o644 }).catch(() => undefined);
    const isLate = await link(draft, claimPath).then(
      () => false,
      (thrown: unknown) => hasCode(thrown, "EEXIST"),
    );
    await unlink(draft).catch(() => undefined);
    return isLate ? claim() : null;
  };
  return {
    claim,
    renew: async () => {
      const owner = parse(await readFile(claimPath, "utf8").catch(() => ""));
      if (owner !== null && isMine(owner)) await touch();
    },
  };
}

/** Removes a claim that stands no more. False: somebody else has put another in its place meanwhile, which stays. */
async function takeAway(claim: string, text: string, pid: number): Promise<boolean> {
  const aside = `${claim}.${pid}.old`;
  try {
    await rename(claim, aside);
  } catch (thrown) {
    // Gone already; whatever else is wrong keeps us from writing here, too.
    return !hasCode(thrown, "ENOENT");
  }
  const isSame = (await readFile(aside, "utf8").catch(() => "")) === text;
  if (!isSame) await link(aside, claim).catch(() => undefined);
  await unlink(aside).catch(() => undefined);
  return isSame;
}

/** Null when there is no claim, or one that says nothing. */
function parse(text: string): Owner | null {
  try {
    return ownerSchema.safeParse(JSON.parse(text)).data ?? null;
  } catch {
    return null;
  }
}
