import assert from "node:assert/strict";
import { test } from "node:test";

import { matchesGlob } from "./glob.js";

test("glob patterns match as in Redis", () => {
  for (const [pattern, ...texts] of [
    ["*", "", "+slave"],
    ["+s*e*", "+slave", "+see"],
    ["?slave", "+slave"],
    ["[+-]odown", "+odown", "-odown"],
    ["[^+]odown", "-odown"],
    ["[a-c]*", "b", "cache"],
    [String.raw`\*`, "*"],
    ["a.c", "a.c"],
  ] as const)
    for (const text of texts) assert.ok(matchesGlob(pattern, text), `${pattern} ${text}`);
  for (const [pattern, text] of [
    ["slave", "+slave"],
    ["+s*x", "+slave"],
    ["[^+]odown", "+odown"],
    ["?", ""],
    [String.raw`\*`, "a"],
    ["a.c", "abc"],
  ] as const)
    assert.ok(!matchesGlob(pattern, text), `${pattern} ${text}`);
});

test("a pattern with many stars does not cause catastrophic backtracking", () => {
  // Backtracking would try about 2^98 combinations, and never finish.
  assert.ok(!matchesGlob("*a".repeat(99), "a".repeat(98)));
});
