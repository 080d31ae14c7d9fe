import assert from "node:assert/strict";
import { test } from "node:test";
import { fieldWords, logWords } from "./log-format.js";

test("numbers in a log line for people are rounded, also in lists and objects", () => {
  assert.equal(
    fieldWords([1249.7495930000005, 12.345, -0.0045678, 0, 123_456_789]),
    "[1250; 12.3; -0.00457; 0; 123456789]",
  );
  assert.equal(fieldWords({ waited_ms: 0.1 + 0.2 }), "waited_ms=0.3");
});

test("a log line for people says decision, and has the feature level once", () => {
  assert.equal(logWords('{"event":"cut.committed"}')?.event, "decision committed");
  assert.deepEqual(logWords('{"feature_level":16,"level_":16}')?.fields, [["feature_level", 16]]);
});
