import assert from "node:assert/strict";
import { test } from "node:test";
import { formatLogField, parseLogLine } from "./log-format.js";

test("numbers in a text log line are rounded, also in lists and objects", () => {
  assert.equal(
    formatLogField([1249.7495930000005, 12.345, -0.0045678, 0, 123_456_789]),
    "[1250; 12.3; -0.00457; 0; 123456789]",
  );
  assert.equal(formatLogField({ waited_ms: 0.1 + 0.2 }), "waited_ms=0.3");
});

test("a text log line shows cut as decision, and the feature level only once", () => {
  assert.equal(parseLogLine('{"event":"cut.committed"}')?.event, "decision committed");
  assert.deepEqual(parseLogLine('{"feature_level":16,"level_":16}')?.fields, [["feature_level", 16]]);
});
