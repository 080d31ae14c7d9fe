import assert from "node:assert/strict";
import { test } from "node:test";

import { blocksOf } from "./markdown.js";
import { stepsOf } from "./steps.js";
import type { PageStep } from "./steps.js";

const steps = (...lines: readonly string[]): readonly PageStep[] =>
  blocksOf(lines.join("\n")).flatMap(stepsOf);

test("a console block is parsed into commands and their output, in order", () => {
  const parsed = steps("```console", "$ one \\", "  two", "out", "$ three  # exits with 3", "```");

  assert.deepEqual(
    parsed.map((step) => step.kind === "run" && [step.command, step.output, step.exitCode, step.lineNumber]),
    [
      ["one \\\n  two", ["out"], 0, 2],
      ["three  # exits with 3", [], 3, 5],
    ],
  );
});

test("npm start and marked blocks run in the first terminal, and ^C interrupts them", () => {
  const parsed = steps(
    "```console",
    "$ npm start",
    "```",
    "```console first-terminal",
    "^C",
    "$ duck",
    "```",
  );

  assert.deepEqual(
    parsed.map((step) => (step.kind === "run" ? step.isInFirstTerminal : step.kind)),
    [true, "interrupt", true],
  );
});

test("a block that starts with a relative path in a comment is a file to write", () => {
  const [file] = steps("```sh", "#!/bin/sh", "# ~/a/b.sh", "echo", "```");

  assert.deepEqual(file, {
    kind: "write",
    path: "~/a/b.sh",
    text: "#!/bin/sh\n# ~/a/b.sh\necho\n",
    lineNumber: 1,
  });
  assert.deepEqual(steps("```yaml", "# /etc/a.yaml", "a: 1", "```", "```text", "$ sudo x", "```"), []);
});
