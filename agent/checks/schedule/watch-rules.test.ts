import assert from "node:assert/strict";
import { test } from "node:test";
import { aCheck } from "../../../test/support/decision-fixtures.js";
import { intervalMs } from "./watch-rules.js";

test("overload lengthens the interval of a passing check, unless the check reports roles", () => {
  const streak = { outcome: "passing", count: 10 } as const;

  assert.equal(intervalMs(streak, aCheck({ everyMs: 1_000 }), 4), 4_000);
  assert.equal(intervalMs(streak, aCheck({ everyMs: 1_000, options: { roles: true } }), 4), 1_000);
});
