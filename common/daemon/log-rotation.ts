import {
  closeSync,
  constants,
  copyFileSync,
  ftruncateSync,
  fstatSync,
  openSync,
  readSync,
  writeSync,
} from "node:fs";
import type { Clock } from "../async/clock.js";
import { messageOf } from "../errors.js";
import type { Logger } from "../logging/logger.js";

/** A log that has grown to this many bytes begins anew. There may be two of each: it stands beside the raft log. */
const LOG_BYTES_MAX = 64 * 1024 * 1024;
const LOOK_EVERY_MS = 60_000;

/** Keeps log files from filling the disk, until `signal` aborts. Never rejects. */
export async function keepLogsSmall(
  paths: readonly string[],
  { clock, logger, signal }: { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal },
): Promise<void> {
  while (!signal.aborted) {
    for (const path of paths) {
      try {
        rotate(path, LOG_BYTES_MAX);
      } catch (thrown) {
        logger.warn("daemon.log_not_rotated", { path, error: messageOf(thrown) });
      }
    }
    await clock.sleep(LOOK_EVERY_MS, signal);
  }
}

/**
 * Moves what a file holds to `FILE.old`, once it is more than `maxBytes`. Whoever has it open for appending goes on at its
 * start; what they write in between is taken along, but for what comes in the last microseconds.
 */
export function rotate(path: string, maxBytes: number): void {
  const file = openSync(path, constants.O_RDWR | constants.O_NOFOLLOW);
  try {
    let copied = fstatSync(file).size;
    if (copied <= maxBytes) return;
    const old = `${path}.old`;
    copyFileSync(path, old);
    const target = openSync(old, "r+");
    try {
      const chunk = Buffer.alloc(64 * 1024);
      // From what was there at first: the copy may hold more, and gets the same bytes again.
      for (;;) {
        const length = readSync(file, chunk, 0, chunk.length, copied);
        if (length === 0) break;
        writeSync(target, chunk, 0, length, copied);
        copied += length;
      }
      ftruncateSync(file);
    } finally {
      closeSync(target);
    }
  } finally {
    closeSync(file);
  }
}
