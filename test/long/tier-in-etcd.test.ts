/**
 * What tiers are to do whoever keeps their log: the same tests, with their state in an etcd of three. Any other test of a
 * tier is run so by DUCK_TESTS_STORE=etcd; those about a majority, about joining, or about a member's log are of our own raft.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { compiled } from "../support/test-program.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** With a pattern where only some tests of a file are meant. */
const FILES = [
  ["test/integration/tier-failover.test.ts", "."],
  ["test/integration/tier-requests.test.ts", "leaders are killed"],
  ["test/integration/tier-triggers.test.ts", "."],
] as const;

for (const [file, pattern] of FILES) {
  test(`${file} with the state in etcd`, async () => {
    const { NODE_TEST_CONTEXT: _, ...env } = process.env;
    const { code, words } = await new Promise<{ code: number; words: string }>((resolve) => {
      execFile(
        process.execPath,
        ["--test-name-pattern", pattern, ...compiled(file)],
        { cwd: ROOT, env: { ...env, DUCK_TESTS_STORE: "etcd", DUCK_TESTS_ALL: "1" }, maxBuffer: 2 ** 26 },
        (error, out) => resolve({ code: error === null ? 0 : 1, words: out }),
      );
    });
    assert.equal(code, 0, words);
  });
}
