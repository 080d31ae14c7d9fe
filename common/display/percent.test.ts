import assert from "node:assert/strict";
import { test } from "node:test";

import { formatPercent } from "./percent.js";

test("formatPercent() shows 100% only if there was no downtime", () => {
  assert.deepEqual([100, 99.999_999_999_999, 99.9971, 99.35, 97.209, 0].map(formatPercent), [
    "100%",
    "99.999%",
    "99.997%",
    "99.35%",
    "97.2%",
    "0%",
  ]);
});
