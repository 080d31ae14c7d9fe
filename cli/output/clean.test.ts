import assert from "node:assert/strict";
import { test } from "node:test";

import { runDuckctl } from "../../test/support/duckctl.js";
import { clean } from "../../common/text/sanitize.js";
import { oneLine } from "./clean.js";
import { paint } from "./paint.js";

/** Writes the clipboard, hides text, goes back over the line, and does the same with one character for the escape. */
const HOSTILE = "\u001b]52;c;aGk=\u0007 \u001b[8m \rok \b \u009b2J \u202e";

test("nothing that a terminal obeys is left of foreign text", () => {
  for (const hasColours of [true, false]) {
    const text = clean(HOSTILE, { hasColours });

    assert.match(text, /^[\u0020-\u007e]*$/);
    assert.match(text, /^\\u001b\]52;c;aGk=\\u0007 /);
  }
});

test("colours, lines and tabs stay, and JSON means the same", () => {
  const io = { hasColours: true };
  const painted = `${paint("a", "red", io)}\t${paint("b", "bold", io)}\r\n${paint("c", "dim", io)}\n`;

  assert.equal(clean(painted, io), painted);
  assert.doesNotMatch(clean(painted, { hasColours: false }), /\u001b/);
  assert.equal(JSON.parse(clean(JSON.stringify(HOSTILE), io)), HOSTILE);
});

test("duckctl's errors and questions are clean, whatever their words came from", async () => {
  const { err } = await runDuckctl(["status", "-s", `${HOSTILE}\u001b[31m:1`], { hasColours: true });

  assert.match(err, /^error: /);
  assert.match(err, /^[\u0020-\u007e\n]*$/);
});

test("oneLine() takes no longer for a text of white space", () => {
  assert.equal(oneLine("x\r\n  y\n z"), "x y z");
  const before = process.cpuUsage();

  oneLine(`${" ".repeat(1_000_000)}x`);

  assert.ok(process.cpuUsage(before).user < 1_000_000);
});
