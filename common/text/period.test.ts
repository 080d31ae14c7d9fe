import assert from "node:assert/strict";
import { test } from "node:test";

import { parsePeriod } from "./period.js";

const NOW_MS = Date.UTC(2026, 2, 31, 12);

for (const [since, until, expected] of [
  ["30d", "", "2026-03-01T12:00 2026-03-31T12:00"],
  ["1h", "2026-03-02", "2026-03-01T23:00 2026-03-02T00:00"],
  ["2026-03-01T02:00:00+02:00", "2026-03-01 00:30", "2026-03-01T00:00 2026-03-01T00:30"],
  ["2026-03-01", "2026-04-01", "2026-03-01T00:00 2026-03-31T12:00"],
] as const)
  test(`since "${since}" until "${until}" is ${expected}`, () => {
    const { fromMs, untilMs } = parsePeriod({ since, until }, NOW_MS);

    assert.equal([fromMs, untilMs].map((ms) => new Date(ms).toISOString().slice(0, 16)).join(" "), expected);
  });

for (const [since, until, message] of [
  ["soon", "", /Invalid since: "soon" is not a duration/],
  ["30", "", /a number without a unit is milliseconds/],
  ["2026-02-30", "", /Invalid since "2026-02-30": expected a time/],
  ["2026-13-01", "", /Invalid since "2026-13-01"/],
  ["1h", "1h", /Invalid until "1h": expected a time/],
  ["2026-04-01", "", /in the future/],
  ["2026-03-02", "2026-03-01", /not before its end/],
] as const)
  test(`since "${since}" until "${until}" is rejected`, () => {
    assert.throws(() => parsePeriod({ since, until }, NOW_MS), { code: "INVALID_ARGUMENT", message });
  });
