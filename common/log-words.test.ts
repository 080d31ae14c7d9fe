import assert from "node:assert/strict";
import { test } from "node:test";
import { fieldWords } from "./log-words.js";

test("numbers in a log line for people are rounded, also in lists and objects", () => {
  assert.equal(
    fieldWords([1249.7495930000005, 12.345, -0.0045678, 0, 123_456_789]),
    "[1250; 12.3; -0.00457; 0; 123456789]",
  );
  assert.equal(fieldWords({ waited_ms: 0.1 + 0.2 }), "waited_ms=0.3");
});
