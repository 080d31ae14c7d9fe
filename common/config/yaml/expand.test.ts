import assert from "node:assert/strict";
import { test } from "node:test";
import { isCommandPath, expandVariables } from "./expand.js";

const expand = (text: string) => expandVariables(text, { A: "one", EMPTY: "", LOOP: "${A}" });

test("expandVariables() handles plain, defaulted and escaped references", () => {
  const expected: readonly (readonly [string, string])[] = [
    ["${A}", "one"],
    ["x${A}y${A}z", "xoneyonez"],
    ["${B:-two}", "two"],
    ["${B:-}", ""],
    ["${B-two words}", "two words"],
    ["${EMPTY:-two}", "two"],
    ["${EMPTY-two}", ""],
    ["$$", "$"],
    ["$${A}", "${A}"],
    ["$$$${A}", "$${A}"],
    ["$A $1 $ a$", "$A $1 $ a$"],
    ["${LOOP}", "${A}"],
  ];
  for (const [text, result] of expected) assert.deepEqual(expand(text), { text: result, problems: [] }, text);
});

test("expandVariables() reports unset variables and malformed references", () => {
  assert.match(expand("${B} ${C}").problems.join("\n"), /variable B is not set[^]*variable C is not set/);
  assert.match(expand("${toString}").problems.join(), /toString is not set/);
  for (const text of ["${}", "${1}", "${A", "${A B}", "${A:+x}"]) {
    assert.match(expand(text).problems.join(), /is not a valid variable reference/, text);
  }
});

test("only commands are exempt from variable expansion", () => {
  assert.ok(isCommandPath(["clusters", "a", "triggers", 0, "do", 1, "commands", 0]));
  assert.ok(isCommandPath(["a", "triggers", 0, "do", "commands"]));
  assert.ok(isCommandPath(["agent", "exec_checks", "x", "command", 2]));
  assert.ok(isCommandPath(["agent", "exec_checks", "x", 2]));
  assert.ok(isCommandPath(["agent", "commands", "x", "command", 2]));
  assert.ok(isCommandPath(["balancers", "lb", "reload", "command"]));
  assert.ok(!isCommandPath(["clusters", "a", "triggers", 0, "do", 1, "cwd"]));
  assert.ok(!isCommandPath(["clusters", "triggers", "health_checks", 0, "commands", 0, 0]));
  assert.ok(!isCommandPath(["agent", "exec_checks", "x", "env", "A"]));
});
