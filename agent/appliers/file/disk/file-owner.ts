import { createHash } from "node:crypto";
import { link, rename, stat, unlink, utimes, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import * as z from "zod";

import type { Clock } from "../../../../common/async/clock.js";
import { identifyProcess, isRunning } from "../../../../common/process/processes.js";
import { hasCode } from "../../../../common/errors.js";
import { readOrEmpty } from "../../../../common/system/read-or-empty.js";
import { parseStateFile } from "../applier-state.js";

/** The content of a claim file: the process that manages a file, and its state directory. */
const ownerSchema = z.object({
  pid: z.number(),
  start: z.string(),
  boot: z.string(),
  stateDir: z.string(),
});
type Owner = z.infer<typeof ownerSchema>;

/**
 * A claim expires if it is not renewed for this long, even if its process is alive: the file was then removed from that
 * process's configuration. Must exceed the interval between two observations or two apply attempts.
 */
const STALE_MS = 60_000;

/** Protocol constant: coordinators send this error to the leader, and released versions recognize it by this prefix. */
const MANAGED_ELSEWHERE = "Cannot manage ";

/** Whether an apply error means that another process manages the file. */
export function isManagedElsewhere(error: string): boolean {
  return error.startsWith(MANAGED_ELSEWHERE);
}

/** An advisory lock on a managed file, held through a claim file next to it. */
export interface FileOwner {
  /**
   * Claims the file for this process and state directory. Two writers would keep undoing each other's changes, and
   * commit files that only the other has validated. Returns null on success, or an error that names the owner.
   */
  claim(): Promise<string | null>;
  /** Refreshes the claim if this process holds it. */
  renew(): Promise<void>;
}

export function fileOwner(path: string, stateDir: string, clock: Pick<Clock, "wallMs">): FileOwner {
  const claimPath = join(dirname(path), `.${basename(path)}.clusterduck-owner`);
  const self = identifyProcess(process.pid);
  // Without a process table, a live claim cannot be distinguished from one left by a crash, so none is made.
  const ownClaim: Owner | null = self === null || self.start === "" ? null : { ...self, stateDir };
  const isOwn = (owner: Owner): boolean =>
    owner.pid === ownClaim?.pid && owner.start === ownClaim.start && owner.stateDir === stateDir;
  const touch = async (): Promise<void> => {
    const now = new Date(clock.wallMs());
    await utimes(claimPath, now, now).catch(() => undefined);
  };
  const claim = async (): Promise<string | null> => {
    if (ownClaim === null) return null;
    const claimText = await readOrEmpty(claimPath);
    const owner = parseStateFile(ownerSchema, claimText);
    if (owner !== null && isOwn(owner)) {
      await touch();
      return null;
    }
    const stats = await stat(claimPath).catch(() => null);
    const ageMs = clock.wallMs() - (stats?.mtimeMs ?? 0);
    if (owner !== null && isRunning(owner) && Math.abs(ageMs) < STALE_MS) {
      return `${MANAGED_ELSEWHERE}"${path}": process ${owner.pid} (state directory "${owner.stateDir}") already manages it; stop one of the two processes, or give them different files`;
    }
    // Remove only a claim that was read above. One that appeared since belongs to a process that won the race.
    const hasStaleClaim = claimText !== "" || stats?.size === 0;
    if (hasStaleClaim && !(await removeStaleClaim(claimPath, claimText, ownClaim.pid))) return claim();
    // Coordinators on one host start concurrently. link() is atomic: the first wins, and readers see a complete file.
    const draftPath = `${claimPath}.${createHash("sha256").update(stateDir).digest("hex").slice(0, 8)}`;
    // If the claim cannot be written, writing the managed file fails too and reports the reason.
    await writeFile(draftPath, JSON.stringify(ownClaim), { mode: 0o644 }).catch(() => undefined);
    const hasLostRace = await link(draftPath, claimPath).then(
      () => false,
      (thrown: unknown) => hasCode(thrown, "EEXIST"),
    );
    await unlink(draftPath).catch(() => undefined);
    return hasLostRace ? claim() : null;
  };
  return {
    claim,
    renew: async () => {
      const owner = parseStateFile(ownerSchema, await readOrEmpty(claimPath));
      if (owner !== null && isOwn(owner)) await touch();
    },
  };
}

/** Removes a stale claim. Returns false if another process has removed or replaced it; a new claim is preserved. */
async function removeStaleClaim(claim: string, text: string, pid: number): Promise<boolean> {
  const movedPath = `${claim}.${pid}.old`;
  try {
    await rename(claim, movedPath);
  } catch (thrown) {
    // ENOENT: another process removed it first. Any other error also prevents writing a claim here.
    return !hasCode(thrown, "ENOENT");
  }
  const isSame = (await readOrEmpty(movedPath)) === text;
  if (!isSame) await link(movedPath, claim).catch(() => undefined);
  await unlink(movedPath).catch(() => undefined);
  return isSame;
}
