import assert from "node:assert/strict";
import { test } from "node:test";

import { runDuckctl } from "../../test/support/duckctl.js";
import { sanitize, oneLine } from "../../common/text/sanitize.js";
import { paint } from "./paint.js";

/** Sequences that write the clipboard, hide text and overwrite the line, a C1 escape, and a bidi override. */
const HOSTILE = "\u001b]52;c;aGk=\u0007 \u001b[8m \rok \b \u009b2J \u202e";

test("all terminal control sequences in untrusted text are escaped", () => {
  for (const hasColours of [true, false]) {
    const text = sanitize(HOSTILE, { hasColours });

    assert.match(text, /^[\u0020-\u007e]*$/);
    assert.match(text, /^\\u001b\]52;c;aGk=\\u0007 /);
  }
});

test("colours, newlines and tabs are kept, and JSON keeps its value", () => {
  const io = { hasColours: true };
  const painted = `${paint("a", "red", io)}\t${paint("b", "bold", io)}\r\n${paint("c", "dim", io)}\n`;

  assert.equal(sanitize(painted, io), painted);
  assert.doesNotMatch(sanitize(painted, { hasColours: false }), /\u001b/);
  assert.equal(JSON.parse(sanitize(JSON.stringify(HOSTILE), io)), HOSTILE);
});

test("duckctl's error messages are sanitized, even if they quote user input", async () => {
  const { err } = await runDuckctl(["status", "-s", `${HOSTILE}\u001b[31m:1`], { hasColours: true });

  assert.match(err, /^error: /);
  assert.match(err, /^[\u0020-\u007e\n]*$/);
});

test("oneLine() does not backtrack on a long run of whitespace", () => {
  assert.equal(oneLine("x\r\n  y\n z"), "x y z");

  // Quadratic matching would take hours.
  const spaces = " ".repeat(10_000_000);
  assert.ok(oneLine(`${spaces}x`) === `${spaces}x`);
});
