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

/** The size at which a log is rotated. Only one old copy is kept, because logs share a disk with the Raft log. */
const LOG_BYTES_MAX = 64 * 1024 * 1024;
const CHECK_INTERVAL_MS = 60_000;

/** Rotates log files by size until `signal` aborts. Never rejects. */
export async function runLogRotation(
  paths: readonly string[],
  { clock, logger, signal }: { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal },
): Promise<void> {
  while (!signal.aborted) {
    for (const path of paths) {
      try {
        rotateLog(path, LOG_BYTES_MAX);
      } catch (thrown) {
        logger.warn("daemon.log_not_rotated", { path, error: messageOf(thrown) });
      }
    }
    await clock.sleep(CHECK_INTERVAL_MS, signal);
  }
}

/**
 * Copies a file larger than `maxBytes` to `FILE.old` and truncates it, so writers can keep it open. Only data written
 * between the last read and the truncation is lost.
 */
export function rotateLog(path: string, maxBytes: number): void {
  const file = openSync(path, constants.O_RDWR | constants.O_NOFOLLOW);
  try {
    let copied = fstatSync(file).size;
    if (copied <= maxBytes) return;
    const old = `${path}.old`;
    copyFileSync(path, old);
    const target = openSync(old, "r+");
    try {
      const chunk = Buffer.alloc(64 * 1024);
      // Copy what was appended meanwhile. Bytes that the copy already has are written again, harmlessly.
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
