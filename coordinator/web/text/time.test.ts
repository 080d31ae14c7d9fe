import assert from "node:assert/strict";
import { test } from "node:test";

import { timeSpan, timeOffset, timeRange } from "./time.js";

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

test("a period has seconds only below a minute, and a second date only across midnight", () => {
  const fromMs = new Date(2026, 2, 5, 23, 0).getTime();

  assert.equal(timeRange(fromMs, fromMs + 10_000), "5 Mar, 23:00:00 to 23:00:10");
  assert.equal(timeRange(fromMs, fromMs + 60_000), "5 Mar, 23:00 to 23:01");
  assert.equal(timeRange(fromMs, fromMs + 3_600_000), "5 Mar, 23:00 to 6 Mar, 00:00");
});
