import assert from "node:assert/strict";
import { test } from "node:test";

import { parseDuration } from "../../common/text/duration.js";
import { periodForHistory } from "./periods.js";

test("charts start with all of a young history, which fills at least a third of them, and later with a day", () => {
  for (let minutes = 2; minutes <= 24 * 60; minutes++) {
    const share = (minutes * 60_000) / parseDuration(periodForHistory(minutes * 60_000));

    assert.ok(share >= 1 / 3 && share <= 1, `after ${minutes} min: ${share}`);
  }
  assert.equal(periodForHistory(parseDuration("40d")), "24h");
});
