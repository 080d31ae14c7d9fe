import { tmpdir } from "node:os";

/**
 * The parent folder for the data of servers that tests start. scripts/test.mjs chooses a memory file system if one has
 * enough space; a killed process leaves the same files there as on disk. Benchmarks, the commands in the docs and the
 * Raft tests use the real disk.
 */
export const DATA_PARENT = process.env["DUCK_TESTS_DATA"] ?? tmpdir();
