import { join } from "node:path";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { coordinatorIdOf } from "../raft-id.js";
import type { Membership } from "../raft/membership/membership.js";
import type { LogPosition } from "../replicated-log.js";
import { TERM_JUMP } from "../replicated-log.js";
import { createAtomically, realDisk } from "./disk.js";
import type { Disk } from "./disk.js";
import { readDirectory } from "./read-directory.js";
import { createSegment, parseSegmentFile, SEGMENT_BYTES } from "./segment.js";
import { stageSnapshotFile, headerMembers, parseSnapshotFile, readSnapshotFile } from "./snapshot-file.js";
import type { SnapshotHeader } from "./snapshot-file.js";

type RestoreOptions = {
  readonly directory: string;
  readonly snapshotPath: string;
  readonly memberId: string;
  readonly clock: Clock;
  readonly disk?: Disk;
  readonly segmentBytes?: number;
  /** Awaited after all checks have passed, before any file is replaced. */
  readonly beforeReplacing?: () => Promise<void>;
};

/** Reads and checks a snapshot file. @throws ClusterduckError LOG_CORRUPT, DISK_FAILED, VERSION_UNSUPPORTED. */
export async function inspectSnapshot(path: string, disk: Disk = realDisk): Promise<SnapshotHeader> {
  return (await readSnapshotFile(disk, path)).header;
}

/**
 * Resets a stopped coordinator's data directory to a snapshot, with that coordinator as the only member, whichever tier
 * the snapshot is from. The old files are moved to a subdirectory, not deleted. If the restore is interrupted, the
 * coordinator refuses to start until it is repeated.
 * @throws ClusterduckError LOG_LOCKED, LOG_CORRUPT (the snapshot), DISK_FULL, DISK_FAILED.
 */
export async function restoreSnapshot(
  options: RestoreOptions,
): Promise<{ readonly last: LogPosition; readonly movedTo: string | null }> {
  const { directory, memberId, clock, disk = realDisk } = options;
  const { last, data, header } = await readSnapshotFile(disk, options.snapshotPath);
  const membership = soleMembership(memberId, header);
  await disk.makeDirectory(directory);
  const lock = await disk.lock(directory);
  try {
    const term = Math.max(last.term, await lastTermIn(disk, directory));
    const origin = {
      memberId,
      clusterId: header.clusterId,
      last,
      ...headerMembers(membership),
      createdAtMs: header.createdAtMs,
    };
    // Copy the snapshot first, because its source may be one of the files that are moved aside.
    const pending = await stageSnapshotFile(disk, directory, origin, data);
    // The marker records the highest term of the log being replaced.
    const marker = join(directory, UNFINISHED_RESTORE);
    const text = new TextEncoder().encode(`${JSON.stringify({ term })}\n`);
    await createAtomically(disk, marker, (file) => file.write(text, 0));
    await options.beforeReplacing?.();
    const movedTo = await moveAside(disk, directory, clock.wallMs());
    await pending.publish();
    const segment = await createSegment({
      disk,
      directory,
      header: { memberId, clusterId: header.clusterId, sequence: 1, firstIndex: last.index + 1 },
      hardState: { term: termBeyond(term), vote: null, commit: last.index },
      records: [{ kind: "base", position: last }],
      chainCrc: 0,
      bytes: options.segmentBytes ?? SEGMENT_BYTES,
    });
    await segment.file.close();
    await disk.remove(marker);
    await disk.syncDirectory(directory);
    return { last, movedTo };
  } finally {
    await lock.release();
  }
}

/** The other members are lost or continue separately, so the restored coordinator must not wait for them. */
function soleMembership(memberId: string, { membership = [] }: SnapshotHeader): Membership {
  const self =
    membership.find(({ id }) => coordinatorIdOf(id) === memberId) ??
    (membership.length === 1 ? membership[0] : undefined);
  return [{ id: memberId, role: "voter", address: self?.address ?? "" }];
}

/** The highest term of the log being replaced. Best effort, because that log is often damaged. */
async function lastTermIn(disk: Disk, directory: string): Promise<number> {
  const markerTerm = await unfinishedRestoreTerm(disk, directory);
  try {
    return Math.max(markerTerm, (await readDirectory(disk, directory)).replay.hardState.term);
  } catch (thrown) {
    if (thrown instanceof ClusterduckError) return markerTerm;
    throw thrown;
  }
}

/** Moves the segments and snapshots to a new subdirectory. Returns its path, or null if there were none. */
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
 * A marker file that exists during a restore. Meanwhile the directory may hold part of the old or the new log, which
 * would look intact, so the coordinator must not start from it.
 */
export const UNFINISHED_RESTORE = "restore.unfinished";

/** The term in the marker file of an interrupted restore, or 0 if there is no readable marker. */
async function unfinishedRestoreTerm(disk: Disk, directory: string): Promise<number> {
  if (!(await disk.list(directory)).includes(UNFINISHED_RESTORE)) return 0;
  const text = new TextDecoder().decode(await disk.read(join(directory, UNFINISHED_RESTORE)));
  return Number(/^\{"term":(\d{1,15})\}\n$/.exec(text)?.[1] ?? 0);
}

/** @throws ClusterduckError LOG_CORRUPT if a restore of this directory was interrupted. */
export async function assertNoUnfinishedRestore(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(UNFINISHED_RESTORE)) return;
  throw new ClusterduckError(
    "LOG_CORRUPT",
    `Cannot use the log in "${directory}": a snapshot restore was interrupted, so the log may be incomplete`,
    `Repeat the restore: duck-coordinator snapshot restore FILE. The previous log is in "${join(directory, "replaced-*")}"`,
  );
}

/** The first term after a restore, above any that can have followed `knownTerms`. Terms are exact up to 2 ** 53. */
export function termBeyond(...knownTerms: readonly number[]): number {
  return Math.max(0, ...knownTerms) + TERM_JUMP;
}
