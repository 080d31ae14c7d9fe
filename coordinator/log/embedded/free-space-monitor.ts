/** Warns that the file system of the data directory is nearly full, while the log can still be written. */
import { statfs } from "node:fs/promises";
import type { Clock } from "../../../common/async/clock.js";
import { counted } from "../../../common/text/plural.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { MemberTrouble } from "../replicated-log.js";
import { RESERVE_BYTES } from "../storage/log-storage.js";
import { SEGMENT_BYTES } from "../storage/segment.js";

const CHECK_INTERVAL_MS = 2_000;
/** The free space that the log needs to create its next segment. */
const REQUIRED_BYTES = SEGMENT_BYTES + RESERVE_BYTES;
const LOW_SPACE_SHARE = 0.1;
/** Caps the warning threshold, because a tenth of a large disk is more than the log will ever need. */
const LOW_BYTES_MAX = 1e9;
/** The lowest warning threshold: more than twice `REQUIRED_BYTES`, which leaves time to act. */
const LOW_BYTES_MIN = 100e6;
const LOW_INODES = 100;

/** As `statfs` reports it. `files` is 0 on file systems without an inode limit. */
type FileSystemStats = Readonly<Record<"bsize" | "blocks" | "bavail" | "files" | "ffree", number>>;

/** Describes the shortage of space or inodes, or returns null if there is none. */
export function describeShortage({ bsize, blocks, bavail, files, ffree }: FileSystemStats): string | null {
  const [freeBytes, totalBytes] = [bavail * bsize, blocks * bsize];
  const lowBytes = Math.max(LOW_BYTES_MIN, Math.min(LOW_SPACE_SHARE * totalBytes, LOW_BYTES_MAX));
  if (freeBytes < lowBytes)
    return `${formatBytes(freeBytes)} of ${formatBytes(totalBytes)} free, and the log needs ${formatBytes(REQUIRED_BYTES)} to grow`;
  return files > 0 && ffree < LOW_INODES ? `${counted(ffree, "inode")} free` : null;
}

export class FreeSpaceMonitor {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #closing = new AbortController();
  #warning: MemberTrouble | null = null;
  #isFull = false;

  constructor(directory: string, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
    void this.#run(this.#closing.signal);
  }

  get warning(): MemberTrouble | null {
    return this.#warning;
  }

  /** Whether the log could not create its next segment. */
  get isFull(): boolean {
    return this.#isFull;
  }

  close(): void {
    this.#closing.abort();
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      // The log itself reports a directory that cannot be used.
      const stats = await statfs(this.#directory).catch(() => null);
      const shortage = stats && describeShortage(stats);
      this.#isFull =
        stats !== null &&
        (stats.bavail * stats.bsize < REQUIRED_BYTES || (stats.files > 0 && stats.ffree === 0));
      this.#warning = shortage === null ? null : this.#warningFor(shortage);
      await this.#clock.sleep(CHECK_INTERVAL_MS, signal);
    }
  }

  #warningFor(shortage: string): MemberTrouble {
    return {
      kind: "disk-low",
      sinceMs: this.#warning?.sinceMs ?? this.#clock.wallMs(),
      message: `The file system of "${this.#directory}" is nearly full: ${shortage}`,
      hint: "Free space on that file system, but delete nothing inside data_dir",
    };
  }
}
