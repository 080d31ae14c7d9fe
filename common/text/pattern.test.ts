import assert from "node:assert/strict";
import { test } from "node:test";

import { Pattern, SEARCHED_CHARACTERS } from "./pattern.js";

/** Of a processor. Far above what it takes on a slow one, far below what trying every way takes. */
const SOON_MS = 5_000;

test("no text holds a pattern up", () => {
  const text = "a".repeat(1024 * 1024);
  const before = process.cpuUsage();

  for (const source of [".*(ready|ok).*", "(a+)+$", "(a|aa)+b", "(.*a){9}[^a]", "a.{200}[bc]"]) {
    const pattern = new Pattern(source);
    assert.equal(pattern.test(text), source === "(a+)+$", source);
    assert.equal(pattern.endIn(text), source === "(a+)+$" ? SEARCHED_CHARACTERS : -1, source);
  }

  const usedMs = process.cpuUsage(before).user / 1_000;
  assert.ok(usedMs < SOON_MS, `${usedMs} ms`);
});

test("a match is found where it ends, in characters as JavaScript counts them", () => {
  assert.equal(new Pattern("m.il").endIn("220 mäil ready"), 8);
  assert.equal(new Pattern("🦆+").endIn("a 🦆🦆 b"), 6);
  assert.equal(new Pattern("^$").endIn(""), 0);
  assert.ok(new Pattern("^(?i)OK$").test("ok"));
});

test("what cannot be matched in linear time is refused with what would work", () => {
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
