import assert from "node:assert/strict";
import { test } from "node:test";

import { timeWords, wholeSecond } from "./time-format.js";

test("a moment reads alike whether it is told as it is or in whole seconds", () => {
  const atMs = Date.parse("2026-03-05T09:28:13.900Z");

  assert.equal(timeWords(atMs, atMs), "09:28:13 UTC");
  assert.equal(timeWords(wholeSecond(atMs), atMs), "09:28:13 UTC");
});
