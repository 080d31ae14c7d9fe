import { join } from "node:path";
import { NO_HARD_STATE, ZERO_POSITION } from "../raft/entry.js";
import type { RaftEntry, HardState } from "../raft/entry.js";
import { decodeMembership, NO_MEMBERS } from "../raft/membership/membership.js";
import type { Membership } from "../raft/membership/membership.js";
import type { LogPosition } from "../replicated-log.js";
import { isTempFile, realDisk } from "./disk.js";
import type { Disk } from "./disk.js";
import type { FrameEnd } from "./frame.js";
import type { LogRecord, SegmentHeader } from "./record.js";
import { parseSegmentFile, readSegment } from "./segment.js";
import type { SegmentContent } from "./segment.js";
import { checkSnapshotFile, listSnapshots, membersOf } from "./snapshot-file.js";
import type { SnapshotName } from "./snapshot-file.js";

/** The parsed content of a data directory. Damage is recorded, not thrown. */
export type DirectoryContent = {
  readonly segments: readonly SegmentContent[];
  readonly snapshots: readonly SnapshotName[];
  readonly replay: Replay;
  /** Temporary files left by a crash. */
  readonly leftovers: readonly string[];
};

export async function readDirectory(disk: Disk, directory: string): Promise<DirectoryContent> {
  const files = await disk.list(directory);
  const names = files
    .map(parseSegmentFile)
    .filter((name) => name !== null)
    .sort((a, b) => a.sequence - b.sequence);
  const segments: SegmentContent[] = [];
  let chainCrc: number | null = null;
  for (const name of names) {
    const path = join(directory, name.file);
    const segment = readSegment(path, name, await disk.read(path), chainCrc);
    segments.push(segment);
    chainCrc = segment.end.chainCrc;
  }
  return {
    segments,
    snapshots: listSnapshots(files),
    replay: replay(directory, segments),
    leftovers: files.filter(isTempFile),
  };
}

export async function hasSegments(directory: string): Promise<boolean> {
  return (await realDisk.list(directory)).some((file) => parseSegmentFile(file) !== null);
}

/** The membership after `entries`, given the membership `base` before them. */
export function newestMembers(base: Membership, entries: readonly RaftEntry[]): Membership {
  const change = entries.filter(({ kind }) => kind === "members").at(-1);
  return change === undefined ? base : decodeMembership(change.payload);
}

/**
 * The latest membership in a directory's log. Empty if the log records none, and null if the log is damaged.
 * @throws ClusterduckError DISK_FAILED, VERSION_UNSUPPORTED.
 */
export async function readNewestMembers(directory: string): Promise<Membership | null> {
  return readMembersOf(directory, await readDirectory(realDisk, directory));
}

/** Like `readNewestMembers`, for a directory that has already been read. */
export async function readMembersOf(
  directory: string,
  { replay, snapshots }: DirectoryContent,
): Promise<Membership | null> {
  if (replay.damage !== null) return null;
  const latestSnapshot = snapshots.at(-1);
  if (latestSnapshot === undefined) return newestMembers(NO_MEMBERS, replay.entries);
  const checked = await checkSnapshotFile(realDisk, join(directory, latestSnapshot.file));
  if (!checked.isIntact) return null;
  const laterEntries = replay.entries.filter(({ index }) => index > latestSnapshot.last.index);
  return newestMembers(membersOf(checked.header), laterEntries);
}

/** The location of corrupt data. `found` describes what is there. */
export type LogDamage = { readonly file: string; readonly offset: number; readonly found: string };

/** The state that results from replaying all segments in order. */
type Replay = {
  readonly hardState: HardState;
  /** The position before `entries`. Its term is 0 if only a snapshot records it. */
  readonly base: LogPosition;
  readonly entries: readonly RaftEntry[];
  readonly identity: Pick<SegmentHeader, "memberId" | "clusterId"> | null;
  /** How the last segment ends. */
  readonly end: FrameEnd | null;
  /** Null if the log is intact. */
  readonly damage: LogDamage | null;
};

/** Replays the segments up to the first damage, which it reports. Pure. */
function replay(directory: string, segments: readonly SegmentContent[]): Replay {
  const log = new ReplayState();
  let identity: Replay["identity"] = null;
  let end: FrameEnd | null = null;
  let sequence: number | null = null;
  const result = (damage: LogDamage | null): Replay => Object.assign(log, { identity, end, damage });
  for (const [position, segment] of segments.entries()) {
    const file = join(directory, segment.name.file);
    if (sequence !== null && segment.name.sequence !== sequence + 1) {
      const found = `segment ${segment.name.sequence} directly after segment ${sequence} (segments are missing)`;
      return result({ file, offset: 0, found });
    }
    sequence = segment.name.sequence;
    if (segment.header === null) {
      const found =
        segment.end.kind === "clean" ? "zeros where the segment header should be" : segment.end.found;
      return result({ file, offset: 0, found });
    }
    identity ??= segment.header;
    if (position === 0) log.reset({ index: segment.header.firstIndex - 1, term: 0 });
    for (const record of segment.records) {
      const problem = log.apply(record);
      if (problem !== null) return result({ file, offset: 0, found: problem });
    }
    end = segment.end;
    const isLast = position === segments.length - 1;
    if (end.kind === "corrupt") return result({ file, offset: end.offset, found: end.found });
    if (end.kind === "torn" && !isLast) {
      return result({ file, offset: end.offset, found: `${end.found}, followed by another segment` });
    }
  }
  return result(null);
}

class ReplayState {
  hardState: HardState = NO_HARD_STATE;
  base: LogPosition = ZERO_POSITION;
  entries: RaftEntry[] = [];

  reset(base: LogPosition): void {
    this.base = base;
    this.entries = [];
  }

  /** Applies a record. Returns a description of the problem if it is out of sequence, or else null. */
  apply(record: LogRecord): string | null {
    switch (record.kind) {
      case "header":
        return null;
      case "hardState":
        this.hardState = record.hardState;
        return null;
      case "base":
        this.reset(record.position);
        return null;
      case "truncateAfter":
        // The truncation may reach into segments that have since been deleted.
        if (record.index < this.base.index) this.reset({ index: record.index, term: 0 });
        else this.entries.length = Math.min(this.entries.length, record.index - this.base.index);
        return null;
      case "entry": {
        const expected = this.base.index + this.entries.length + 1;
        if (record.entry.index !== expected) {
          return `entry ${record.entry.index} where entry ${expected} should be`;
        }
        this.entries.push(record.entry);
        return null;
      }
    }
  }
}
