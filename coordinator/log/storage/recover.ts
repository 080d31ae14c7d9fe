import { join } from "node:path";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { foreignDirectoryHint } from "../log-errors.js";
import { NO_HARD_STATE, ZERO_POSITION } from "../raft/entry.js";
import type { RaftEntry, HardState } from "../raft/entry.js";
import { NO_MEMBERS } from "../raft/membership/membership.js";
import type { Membership } from "../raft/membership/membership.js";
import type { LogPosition } from "../replicated-log.js";
import type { Disk } from "./disk.js";
import { readDirectory } from "./read-directory.js";
import type { LogDamage, DirectoryContent } from "./read-directory.js";
import { createSegment } from "./segment.js";
import type { Segment, SegmentName } from "./segment.js";
import { checkSnapshotFile, snapshotCorruptError } from "./snapshot-file.js";
import { assertNoUnfinishedRestore } from "./restore-snapshot.js";

export type RecoverOptions = {
  readonly directory: string;
  readonly memberId: string;
  /** The ID of the installation (the coordinator tier), not of a monitored cluster. Empty if it is not known yet. */
  readonly clusterId: string;
  readonly disk: Disk;
  readonly logger: Logger;
  /** Default segment size. A segment is larger if a single frame requires it. */
  readonly segmentBytes: number;
};

/** The state after crash recovery, with the last segment open for writing. */
export type RecoveredLog = {
  readonly segment: Segment;
  readonly segments: readonly SegmentName[];
  readonly hardState: HardState;
  readonly base: LogPosition;
  /** The membership as of `base`. */
  readonly membership: Membership;
  readonly entries: readonly RaftEntry[];
  /** The log does not contain the latest snapshot's last entry, so the caller must write a `base` record. */
  readonly needsBaseRecord: boolean;
  /** Whether this log is from a release without Raft, so that no entry or snapshot records the membership. */
  readonly isStandaloneLog: boolean;
};

export const RESTORE_HINT = "Restore a snapshot: duck-coordinator snapshot restore FILE";

/**
 * The hint for a tier member with a damaged log. Restoring a snapshot would erase its votes and acknowledged entries,
 * which could lose committed data, so that is advised only if the other members are lost too.
 */
export function replaceMemberHint({
  memberId,
  directory,
}: Pick<RecoverOptions, "memberId" | "directory">): string {
  return (
    `If the other coordinators have a quorum, replace this one: run duckctl coordinators remove ${memberId}, ` +
    `move "${directory}" away, set a new coordinator.id, and run duckctl coordinators add NEW_ID. ` +
    "Only if the others are lost too, restore a snapshot: duck-coordinator snapshot restore FILE"
  );
}

/**
 * Crash recovery: replays the log, rejects corruption and discards a torn write. Requires the directory lock.
 * @throws ClusterduckError LOG_CORRUPT, VERSION_UNSUPPORTED, CONFIG_INVALID, DISK_FULL, DISK_FAILED.
 */
export async function recover(options: RecoverOptions): Promise<RecoveredLog> {
  const { disk, directory } = options;
  await assertNoUnfinishedRestore(disk, directory);
  const content = await readDirectory(disk, directory);
  for (const file of content.leftovers) await disk.remove(join(directory, file));
  const { damage } = content.replay;
  if (damage !== null) throw corruptionError(damage, content, options);
  if (content.segments.length === 0) return createEmptyLog(options, content);
  assertSameIdentity(options, content);
  const { base, membership, entries, needsBaseRecord } = await mergeSnapshot(options, content);
  return {
    segment: await openLastSegment(options, content),
    segments: content.segments.map((segment) => segment.name),
    hardState: content.replay.hardState,
    base,
    membership: membership ?? NO_MEMBERS,
    entries,
    needsBaseRecord,
    isStandaloneLog:
      content.segments.every(({ header }) => header?.version === 1) &&
      membership === null &&
      !entries.some(({ kind }) => kind === "members"),
  };
}

async function createEmptyLog(options: RecoverOptions, content: DirectoryContent): Promise<RecoveredLog> {
  const { disk, directory, memberId, clusterId } = options;
  const snapshot = content.snapshots.at(-1);
  if (snapshot !== undefined) {
    const found = "a snapshot, but no log segment";
    throw corruptionError({ file: join(directory, snapshot.file), offset: 0, found }, content, options);
  }
  const segment = await createSegment({
    disk,
    directory,
    header: { memberId, clusterId, sequence: 1, firstIndex: 1 },
    hardState: NO_HARD_STATE,
    records: [],
    chainCrc: 0,
    bytes: options.segmentBytes,
  });
  return {
    segment,
    segments: [segment.name],
    hardState: NO_HARD_STATE,
    base: ZERO_POSITION,
    membership: NO_MEMBERS,
    entries: [],
    needsBaseRecord: false,
    isStandaloneLog: false,
  };
}

function assertSameIdentity(options: RecoverOptions, content: DirectoryContent): void {
  const { identity } = content.replay;
  if (identity === null) return;
  const { directory, memberId, clusterId } = options;
  if (identity.memberId !== memberId) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot open log "${directory}": it belongs to coordinator "${identity.memberId}", not to "${memberId}"`,
      foreignDirectoryHint(identity.memberId),
    );
  }
  if (identity.clusterId !== "" && clusterId !== "" && identity.clusterId !== clusterId) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot open log "${directory}": it belongs to coordinator tier ${identity.clusterId}, not to ${clusterId}`,
      "Set coordinator.data_dir to another directory",
    );
  }
}

/** Verifies the latest snapshot, and returns it as the base with the replayed entries that follow it. */
async function mergeSnapshot(
  options: RecoverOptions,
  content: DirectoryContent,
): Promise<
  Pick<RecoveredLog, "base" | "entries" | "needsBaseRecord"> & { readonly membership: Membership | null }
> {
  const { directory, disk } = options;
  const { base, entries } = content.replay;
  const latestSnapshot = content.snapshots.at(-1);
  if (latestSnapshot === undefined) {
    if (base.index === 0) return { base, membership: null, entries, needsBaseRecord: false };
    const [first] = content.segments;
    const file = join(directory, first?.name.file ?? "");
    const found = `a log that starts at entry ${base.index + 1}, with no snapshot of the earlier entries`;
    throw corruptionError({ file, offset: 0, found }, content, options);
  }
  const path = join(directory, latestSnapshot.file);
  const checked = await checkSnapshotFile(disk, path);
  if (!checked.isIntact)
    throw snapshotCorruptError(path, checked, await damagedSnapshotHint(options, content, path));
  const { last, membership = null } = checked.header;
  if (base.index > last.index) {
    const found = `a snapshot that ends at entry ${last.index}, while the log starts at entry ${base.index + 1}`;
    throw corruptionError({ file: path, offset: 0, found }, content, options);
  }
  const position = last.index - base.index;
  const keepsLog =
    position === 0 ? base.term === 0 || base.term === last.term : entries[position - 1]?.term === last.term;
  if (keepsLog) return { base: last, membership, entries: entries.slice(position), needsBaseRecord: false };
  return { base: last, membership, entries: [], needsBaseRecord: true };
}

/** The hint for a damaged latest snapshot. An older snapshot and the log after it are often intact. */
async function damagedSnapshotHint(
  options: RecoverOptions,
  content: DirectoryContent,
  path: string,
): Promise<string> {
  const { base } = content.replay;
  const moveHint = `Move "${path}" away and start the coordinator again.`;
  if (base.index === 0) return `${moveHint} Nothing is lost: the log still holds every entry`;
  for (const older of content.snapshots.slice(0, -1).reverse()) {
    const checked = await checkSnapshotFile(options.disk, join(options.directory, older.file));
    if (checked.isIntact && base.index <= checked.header.last.index) {
      return `${moveHint} Nothing is lost: the snapshot at entry ${checked.header.last.index} and the log after it are intact`;
    }
  }
  return isTierMember(options) ? replaceMemberHint(options) : RESTORE_HINT;
}

/** Opens the last segment for writing, and zeroes a torn write after its last complete frame. */
async function openLastSegment(options: RecoverOptions, content: DirectoryContent): Promise<Segment> {
  const last = content.segments.at(-1);
  const end = content.replay.end;
  if (last === undefined || end === null) throw new Error("There is no segment to open");
  const path = join(options.directory, last.name.file);
  const file = await options.disk.open(path, "update");
  if (end.kind === "torn") {
    await file.write(new Uint8Array(last.bytes - end.offset), end.offset);
    options.logger.warn("log.torn_tail_cut", { file: path, offset: end.offset, found: end.found });
  }
  // The previous process may have died before syncing, and these entries are treated as durable from now on.
  await file.sync();
  await options.disk.syncDirectory(options.directory);
  return { name: last.name, path, file, bytes: last.bytes, offset: end.offset, chainCrc: end.chainCrc };
}

/** A standalone coordinator has no tier ID. */
function isTierMember({ clusterId }: RecoverOptions): boolean {
  return clusterId !== "";
}

function corruptionError(
  damage: LogDamage,
  content: DirectoryContent,
  options: RecoverOptions,
): ClusterduckError {
  const { directory } = options;
  const latestSnapshot = content.snapshots.at(-1);
  const hint = isTierMember(options)
    ? replaceMemberHint(options)
    : latestSnapshot === undefined
      ? RESTORE_HINT
      : `Restore a newer snapshot if you have one. Otherwise restore the latest in this directory, which ends at entry ${latestSnapshot.last.index}: ` +
        `duck-coordinator snapshot restore "${join(directory, latestSnapshot.file)}"`;
  return new ClusterduckError(
    "LOG_CORRUPT",
    `Log "${directory}" is damaged at offset ${damage.offset} of "${damage.file}": found ${damage.found}`,
    hint,
  );
}
