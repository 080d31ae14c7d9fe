import assert from "node:assert/strict";
import { test } from "node:test";

import { Pattern, SEARCHED_CHARACTERS } from "./pattern.js";

// A backtracking engine would never finish this test.
test("patterns are matched without backtracking", () => {
  const text = "a".repeat(1024 * 1024);

  for (const source of [".*(ready|ok).*", "(a+)+$", "(a|aa)+b", "(.*a){9}[^a]", "a.{200}[bc]"]) {
    const pattern = new Pattern(source);
    assert.equal(pattern.test(text), source === "(a+)+$", source);
    assert.equal(pattern.matchEnd(text), source === "(a+)+$" ? SEARCHED_CHARACTERS : -1, source);
  }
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
