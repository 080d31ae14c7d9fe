import assert from "node:assert/strict";
import { test } from "node:test";

import type { StatusJson } from "./model.js";
import { recordHeartbeat, nowMs, status, noLeaderSinceMs } from "./store.js";

const at = (second: number): string => new Date(1_772_680_000_000 + second * 1_000).toISOString();

test("without a leader the data's time stops, even though heartbeats continue", () => {
  status.value = { leaderId: "", asOf: at(0) } as StatusJson;

  recordHeartbeat(at(1));
  assert.equal(noLeaderSinceMs.value, null, "a short election is not reported");
  recordHeartbeat(at(20));
  assert.deepEqual([noLeaderSinceMs.value, nowMs.value], [Date.parse(at(0)), Date.parse(at(0))]);

  status.value = { leaderId: "c1", asOf: at(20) } as StatusJson;
  assert.equal(noLeaderSinceMs.value, null);
  assert.ok(nowMs.value >= Date.parse(at(20)));
});
