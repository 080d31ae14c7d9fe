import { readFileSync, statfsSync } from "node:fs";
import { tmpdir } from "node:os";

import { RUN_VARIABLE } from "./processes.js";

const MEMORY = "/dev/shm";
const ROOM_BYTES = 4 * 2 ** 30;

/**
 * Where servers that tests start keep their data. Tests that run side by side share one disk, and beside one that
 * unpacks packages a sync takes seconds, for which a leader rightly steps down: so in memory, where there is room. A
 * killed process leaves the same behind there. Benchmarks, the docs' commands and the tests of raft itself have the disk.
 */
export const DATA_PARENT = process.env[RUN_VARIABLE] !== undefined && isMemoryFit() ? MEMORY : tmpdir();

function isMemoryFit(): boolean {
  try {
    const { bavail, bsize } = statfsSync(MEMORY);
    const mayExecute = !new RegExp(` ${MEMORY} .*noexec`).test(readFileSync("/proc/mounts", "utf8"));
    return mayExecute && bavail * bsize >= ROOM_BYTES;
  } catch {
    return false;
  }
}
