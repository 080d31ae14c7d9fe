import assert from "node:assert/strict";
import { test } from "node:test";

import { changeLines, hunkLines } from "./diff-lines.js";

test("diff lines are numbered on the sides that have them, and hunks are separated", () => {
  const lines = hunkLines([
    { oldStart: 4, newStart: 4, lines: [" a", "--b", "+c", "+d", " e"] },
    { oldStart: 20, newStart: 21, lines: ["-f"] },
  ]);

  assert.deepEqual(
    lines.map(({ kind, numbers, text }) => [kind, ...numbers, text]),
    [
      ["same", 4, 4, "a"],
      ["removed", 5, null, "-b"],
      ["added", null, 5, "c"],
      ["added", null, 6, "d"],
      ["same", 6, 7, "e"],
      ["heading", null, null, "…"],
      ["removed", 20, null, "f"],
    ],
  );
});

test("a changed setting shows both values, with lists indented and other text as it is", () => {
  const lines = changeLines([
    { kind: "change", path: "a", before: "", after: "1.50", summary: "" },
    { kind: "add", path: "b", before: "", after: '["x"]', summary: "" },
    { kind: "remove", path: "c", before: "{ y", after: "", summary: "" },
  ]);

  assert.equal(
    lines.map(({ kind, text }) => `${kind} ${text}`).join("|"),
    'heading a|removed (not set)|added 1.50|heading b|added [|added   "x"|added ]|heading c|removed { y',
  );
});
