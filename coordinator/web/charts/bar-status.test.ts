import assert from "node:assert/strict";
import { test } from "node:test";

import { barStatusOf } from "./bar-status.js";

const NONE = { healthyMs: 0, degradedMs: 0, downMs: 0, maintenanceMs: 0, noDataMs: 0 };

test("a bar shows the shortest outage, and never shows missing data as healthy", () => {
  assert.equal(barStatusOf({ ...NONE, healthyMs: 1_799_999, downMs: 1 }), "down");
  assert.equal(barStatusOf({ ...NONE, healthyMs: 1_000, noDataMs: 1_799_000 }), "partial");
  assert.equal(barStatusOf({ ...NONE, noDataMs: 1_800_000 }), "unknown");
  assert.equal(barStatusOf({ ...NONE, healthyMs: 1_800_000 }), "healthy");
});
