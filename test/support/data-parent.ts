import { tmpdir } from "node:os";

/**
 * Where servers that tests start keep their data: in memory, where scripts/test.mjs has found room. A killed process
 * leaves the same behind there. Benchmarks, the docs' commands and the tests of raft itself have the disk.
 */
export const DATA_PARENT = process.env["DUCK_TESTS_DATA"] ?? tmpdir();
