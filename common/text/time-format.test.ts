import assert from "node:assert/strict";
import { test } from "node:test";

import { formatUtcTime, floorToSecond } from "./time-format.js";

test("rounding down to a second does not change the formatted time", () => {
  const atMs = Date.parse("2026-03-05T09:28:13.900Z");

  assert.equal(formatUtcTime(atMs, atMs), "09:28:13 UTC");
  assert.equal(formatUtcTime(floorToSecond(atMs), atMs), "09:28:13 UTC");
});
