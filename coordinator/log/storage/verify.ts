import { join } from "node:path";
import { messageOf } from "../../../common/errors.js";
import type { LogPosition } from "../replicated-log.js";
import { realDisk } from "./disk.js";
import type { Disk } from "./disk.js";
import { readDirectory } from "./read-directory.js";
import type { LogDamage } from "./read-directory.js";
import { checkSnapshotFile } from "./snapshot-file.js";
import { UNFINISHED_RESTORE } from "./restore-snapshot.js";
import { ZERO_POSITION } from "../raft/entry.js";
import type { SnapshotName } from "./snapshot-file.js";

/** What `duck-coordinator log verify` prints. */
export type LogReport = {
  readonly directory: string;
  /** The coordinator that owns the log. Empty if no segment header can be read. */
  readonly memberId: string;
  readonly term: number;
  readonly segments: readonly {
    readonly file: string;
    readonly bytes: number;
    readonly usedBytes: number;
    readonly entries: number;
    /** 0 if the segment has no entries. */
    readonly firstIndex: number;
    readonly lastIndex: number;
    readonly end: "clean" | "torn" | "corrupt";
  }[];
  readonly snapshots: readonly (SnapshotName & { readonly isIntact: boolean })[];
  /** Position of the last complete entry. */
  readonly last: LogPosition;
  /** A torn last write. It was never acknowledged, and the next startup discards it. */
  readonly torn: LogDamage | null;
  /** Empty if the log is intact. */
  readonly damages: readonly LogDamage[];
};

/**
 * Verifies a whole data directory without changing it. A running coordinator's last write may look torn.
 * @throws ClusterduckError DISK_FAILED, VERSION_UNSUPPORTED.
 */
export async function verifyLog(directory: string, disk: Disk = realDisk): Promise<LogReport> {
  const content = await readDirectory(disk, directory);
  const { replay } = content;
  const lastSegment = content.segments.at(-1);
  const damages = replay.damage === null ? [] : [replay.damage];
  const snapshots: LogReport["snapshots"][number][] = [];
  for (const { file, last } of content.snapshots) {
    const path = join(directory, file);
    const checked = await checkSnapshotFile(disk, path).catch(
      (thrown: unknown) => ({ isIntact: false, offset: 0, found: messageOf(thrown) }) as const,
    );
    if (!checked.isIntact) damages.push({ file: path, offset: checked.offset, found: checked.found });
    snapshots.push({ file, last, isIntact: checked.isIntact });
  }
  if ((await disk.list(directory)).includes(UNFINISHED_RESTORE)) {
    const found = "the marker of an interrupted restore, so the log may be incomplete";
    damages.push({ file: join(directory, UNFINISHED_RESTORE), offset: 0, found });
  }
  const covered = snapshots.findLast(({ isIntact }) => isIntact)?.last ?? ZERO_POSITION;
  if (replay.base.index > covered.index && content.segments.length > 0) {
    const found = `a log that starts at entry ${replay.base.index + 1}, with no intact snapshot of the earlier entries`;
    damages.push({ file: join(directory, content.segments[0]?.name.file ?? ""), offset: 0, found });
  }
  const lastEntry = replay.entries.at(-1);
  return {
    directory,
    memberId: replay.identity?.memberId ?? "",
    term: replay.hardState.term,
    segments: content.segments.map((segment) => {
      const entries = segment.records.filter((record) => record.kind === "entry");
      return {
        file: segment.name.file,
        bytes: segment.bytes,
        usedBytes: segment.end.offset,
        entries: entries.length,
        firstIndex: entries[0]?.entry.index ?? 0,
        lastIndex: entries.at(-1)?.entry.index ?? 0,
        end: segment.end.kind,
      };
    }),
    snapshots,
    last:
      lastEntry === undefined || lastEntry.index < covered.index
        ? covered
        : { index: lastEntry.index, term: lastEntry.term },
    torn:
      lastSegment?.end.kind === "torn" && replay.damage === null
        ? {
            file: join(directory, lastSegment.name.file),
            offset: lastSegment.end.offset,
            found: lastSegment.end.found,
          }
        : null,
    damages,
  };
}
