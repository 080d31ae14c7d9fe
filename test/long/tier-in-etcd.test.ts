/**
 * Runs the tests that do not depend on the log store again, with the state in a three-node etcd. Set
 * DUCK_TESTS_STORE=etcd to run any other tier test this way. Tests of the quorum, of joining or of a member's log apply
 * only to the built-in Raft.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { compiled } from "../support/test-program.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
/** Each file, with a pattern for the titles of the tests to run. */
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
        ["--test-reporter=tap", "--test-name-pattern", pattern, ...compiled(file)],
        { cwd: ROOT, env: { ...env, DUCK_TESTS_STORE: "etcd", DUCK_TESTS_ALL: "1" }, maxBuffer: 2 ** 26 },
        (error, out) => resolve({ code: error === null ? 0 : 1, words: out }),
      );
    });
    assert.equal(code, 0, words);
    assert.match(words, /^# pass [1-9]/m);
  });
}
