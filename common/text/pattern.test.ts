import assert from "node:assert/strict";
import { test } from "node:test";

import { Pattern, SEARCHED_CHARACTERS } from "./pattern.js";

/** CPU time: far more than RE2 needs on a slow machine, and far less than backtracking would. */
const CPU_LIMIT_MS = 5_000;

test("patterns that would backtrack are matched quickly", () => {
  const text = "a".repeat(1024 * 1024);
  const before = process.cpuUsage();

  for (const source of [".*(ready|ok).*", "(a+)+$", "(a|aa)+b", "(.*a){9}[^a]", "a.{200}[bc]"]) {
    const pattern = new Pattern(source);
    assert.equal(pattern.test(text), source === "(a+)+$", source);
    assert.equal(pattern.matchEnd(text), source === "(a+)+$" ? SEARCHED_CHARACTERS : -1, source);
  }

  const usedMs = process.cpuUsage(before).user / 1_000;
  assert.ok(usedMs < CPU_LIMIT_MS, `${usedMs} ms`);
});

test("the end of a match is given in UTF-16 code units", () => {
  assert.equal(new Pattern("m.il").matchEnd("220 mäil ready"), 8);
  assert.equal(new Pattern("🦆+").matchEnd("a 🦆🦆 b"), 6);
  assert.equal(new Pattern("^$").matchEnd(""), 0);
  assert.ok(new Pattern("^(?i)OK$").test("ok"));
});

test("unsupported and overly complex patterns are refused with advice", () => {
  for (const source of ["(?=a)", "(?<!a)b", "(a)\\1", "\\u0041", "["]) {
    assert.throws(
      () => new Pattern(source),
      /RE2 regular expression \(.+\): omit surrounding slashes/,
      source,
    );
  }
  for (const source of ["(.{30}){30}", "a{900}"]) {
    assert.throws(() => new Pattern(source), /too complex: use a shorter pattern/, source);
  }
});
