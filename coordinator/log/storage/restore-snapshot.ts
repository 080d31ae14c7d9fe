import { join } from "node:path";
import type { Clock } from "../../../common/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { findMember } from "../raft/membership.js";
import type { Membership } from "../raft/membership.js";
import type { LogPosition } from "../replicated-log.js";
import { createAtomically, realDisk } from "./disk.js";
import type { Disk } from "./disk.js";
import { readDirectory } from "./read-directory.js";
import { createSegment, parseSegmentFile, SEGMENT_BYTES } from "./segment.js";
import { draftSnapshotFile, headerMembers, parseSnapshotFile, readSnapshotFile } from "./snapshot-file.js";
import type { SnapshotHeader } from "./snapshot-file.js";

type RestoreOptions = {
  readonly directory: string;
  readonly snapshotPath: string;
  readonly memberId: string;
  readonly clock: Clock;
  readonly disk?: Disk;
  readonly segmentBytes?: number;
  /** Awaited when nothing stands in the way any more, before anything is replaced. */
  readonly beforeReplacing?: () => Promise<void>;
};

/** Reads and checks a snapshot file. @throws ClusterduckError LOG_CORRUPT, DISK_FAILED, VERSION_UNSUPPORTED. */
export async function inspectSnapshot(path: string, disk: Disk = realDisk): Promise<SnapshotHeader> {
  return (await readSnapshotFile(disk, path)).header;
}

/**
 * Makes a data directory begin with a snapshot, for a coordinator that is stopped. It is the only member then,
 * whichever tier the snapshot is of. What was there moves into a folder beside it, so that nothing is destroyed.
 * Interrupted, it leaves a directory that nobody begins from before it was repeated.
 * @throws ClusterduckError LOG_LOCKED, LOG_CORRUPT (the snapshot), DISK_FULL, DISK_FAILED.
 */
export async function restoreSnapshot(
  options: RestoreOptions,
): Promise<{ readonly last: LogPosition; readonly movedTo: string | null }> {
  const { directory, memberId, clock, disk = realDisk } = options;
  const { last, data, header } = await readSnapshotFile(disk, options.snapshotPath);
  const membership = aloneAs(memberId, header);
  await disk.makeDirectory(directory);
  const lock = await disk.lock(directory);
  try {
    const term = Math.max(last.term, await lastTermIn(disk, directory));
    const wish = {
      memberId,
      clusterId: header.clusterId,
      last,
      ...headerMembers(membership),
      createdAtMs: header.createdAtMs,
    };
    // First, for the file may be one of those that are moved aside.
    const draft = await draftSnapshotFile(disk, directory, wish, data);
    await beginRestore(disk, directory, term);
    await options.beforeReplacing?.();
    const movedTo = await moveAside(disk, directory, clock.wallMs());
    await draft.publish();
    const segment = await createSegment({
      disk,
      directory,
      header: { memberId, clusterId: header.clusterId, sequence: 1, firstIndex: last.index + 1 },
      hardState: { term: termBeyond(term), vote: null, commit: last.index },
      records: [{ kind: "base", position: last }],
      chain: 0,
      bytes: options.segmentBytes ?? SEGMENT_BYTES,
    });
    await segment.file.close();
    await endRestore(disk, directory);
    return { last, movedTo };
  } finally {
    await lock.release();
  }
}

/** The others go on, or are lost: neither is to be waited for. */
function aloneAs(memberId: string, { membership = [] }: SnapshotHeader): Membership {
  const known = findMember(membership, memberId) ?? (membership.length === 1 ? membership[0] : undefined);
  return [{ id: memberId, role: "voter", address: known?.address ?? "" }];
}

/** The last term that the log to be replaced has seen. A damaged one tells what it can: it is being replaced for that. */
async function lastTermIn(disk: Disk, directory: string): Promise<number> {
  const noted = await unfinishedRestoreTerm(disk, directory);
  try {
    return Math.max(noted, (await readDirectory(disk, directory)).replay.hardState.term);
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) return noted;
    throw thrown;
  }
}

/** Moves a log into a folder beside it. @returns that folder; null: there was none. */
export async function moveAside(disk: Disk, directory: string, nowMs: number): Promise<string | null> {
  const files = (await disk.list(directory)).filter(
    (file) => parseSegmentFile(file) !== null || parseSnapshotFile(file) !== null,
  );
  if (files.length === 0) return null;
  const target = join(directory, `replaced-${nowMs}`);
  if ((await disk.list(target)).length > 0) {
    throw new ClusterduckError(
      "CONFLICT",
      `Cannot move the old log to "${target}": that directory is not empty`,
    );
  }
  await disk.makeDirectory(target);
  for (const file of files) await disk.rename(join(directory, file), join(target, file));
  await disk.syncDirectory(target);
  await disk.syncDirectory(directory);
  return target;
}

/**
 * A file that stands in a data directory while a snapshot takes the place of its log. Until that is done the
 * directory may hold a part of either, which looks whole, and nobody may begin from it.
 */
export const UNFINISHED_RESTORE = "restore.unfinished";

/** `term`: the highest that the log which is being replaced has seen. Durable when it resolves. */
async function beginRestore(disk: Disk, directory: string, term: number): Promise<void> {
  const text = new TextEncoder().encode(`${JSON.stringify({ term })}\n`);
  await createAtomically(disk, join(directory, UNFINISHED_RESTORE), (file) => file.write(text, 0));
}

/** Durable when it resolves. */
async function endRestore(disk: Disk, directory: string): Promise<void> {
  await disk.remove(join(directory, UNFINISHED_RESTORE));
  await disk.syncDirectory(directory);
}

/** The term that an interrupted restore has noted of the log that it was about to replace; 0: none that can be read. */
async function unfinishedRestoreTerm(disk: Disk, directory: string): Promise<number> {
  if (!(await disk.list(directory)).includes(UNFINISHED_RESTORE)) return 0;
  const text = new TextDecoder().decode(await disk.read(join(directory, UNFINISHED_RESTORE)));
  return Number(/^\{"term":(\d{1,15})\}\n$/.exec(text)?.[1] ?? 0);
}

/** @throws ClusterduckError LOG_CORRUPT when a restore was interrupted here. */
export async function assertNoUnfinishedRestore(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(UNFINISHED_RESTORE)) return;
  throw new ClusterduckError(
    "LOG_CORRUPT",
    `Cannot use the log in "${directory}": a snapshot restore was interrupted, so the log may be incomplete`,
    {
      hint: `Repeat the restore: duck-coordinator snapshot restore FILE. The previous log is in "${join(directory, "replaced-*")}"`,
    },
  );
}

/**
 * Wider than any number of elections. Whoever begins anew does not know what terms others have come to since, while
 * proxies and agents refuse orders of a term before the one they have seen last.
 */
export const TERM_JUMP = 2 ** 20;

/** A term for a new beginning, later than all that came of these. Terms are exact up to 2 ** 53. */
export function termBeyond(...known: readonly number[]): number {
  return Math.max(0, ...known) + TERM_JUMP;
}
