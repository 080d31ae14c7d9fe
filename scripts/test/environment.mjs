/** The folders and environment variables of a test run. */
import { readFileSync } from "node:fs";
import { chmod, mkdtemp, statfs } from "node:fs/promises";
import { join } from "node:path";

import { programEnvironment } from "../programs/index.mjs";

const MEMORY = "/dev/shm";
const MEMORY_FREE_BYTES = 4 * 2 ** 30;
/** No test connects to another host, and Node spends 0.2 s of every start on reading NODE_EXTRA_CA_CERTS. */
const NOT_INHERITED = /^(NODE_EXTRA_CA_CERTS|NODE_TEST_CONTEXT|DUCK_TESTS_ALL|(https?|all|grpc)_proxy)$/i;

/** @param {{ folder: string, data: string | null, hasLongTests: boolean }} run @returns {NodeJS.ProcessEnv} */
export function testEnvironment({ folder, data, hasLongTests }) {
  const inherited = Object.entries(programEnvironment(process.env)).filter(
    ([name]) => !NOT_INHERITED.test(name),
  );
  return {
    ...Object.fromEntries(inherited),
    npm_config_update_notifier: "false",
    DUCK_TESTS_BUILT: folder,
    DUCK_TEST_RUN: folder,
    ...(data === null ? {} : { DUCK_TESTS_DATA: data }),
    ...(hasLongTests ? { DUCK_TESTS_ALL: "1" } : {}),
  };
}

/**
 * Creates an in-memory folder for server data, or returns null if that is not possible. While another test unpacks
 * packages, an fsync on disk takes seconds, which makes a leader step down.
 */
export async function folderInMemory() {
  try {
    const { bavail, bsize } = await statfs(MEMORY);
    const mayExecute = !new RegExp(` ${MEMORY} .*noexec`).test(readFileSync("/proc/mounts", "utf8"));
    if (!mayExecute || bavail * bsize < MEMORY_FREE_BYTES) return null;
    const path = await mkdtemp(join(MEMORY, "duck-"));
    // Some servers run as other users.
    await chmod(path, 0o755);
    return path;
  } catch {
    return null;
  }
}
