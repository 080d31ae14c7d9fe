import assert from "node:assert/strict";
import { test } from "node:test";

import { timeSpan, timeOffset } from "./time.js";

test("durations are rounded to readable units", () => {
  const cases: readonly (readonly [number, string])[] = [
    [14, "14 ms"],
    [230, "0.2 s"],
    [59_000, "59 s"],
    [185_000, "3 min"],
    [4 * 3_600_000 + 36 * 60_000, "4 h 36 min"],
    [3 * 86_400_000, "3 days"],
    [12 * 86_400_000 + 3_600_000, "12 days"],
    [-5, "0 ms"],
  ];
  for (const [ms, expected] of cases) assert.equal(timeSpan(ms), expected);
  assert.deepEqual([timeOffset(-14), timeOffset(170)], ["−14 ms", "+0.2 s"]);
});
