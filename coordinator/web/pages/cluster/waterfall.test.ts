import assert from "node:assert/strict";
import { test } from "node:test";

import { waterfallOf } from "./waterfall.js";

const at = (ms: number): string => new Date(1_800_000_000_000 + ms).toISOString();
const FAILOVER = {
  kind: "switchover",
  to: "b",
  began: at(2_200),
  ended: at(2_400),
  outcome: "done",
  pauseMs: 2_400,
  steps: [],
};

test("each step's bar begins at the step before it, and the first at the start of the outage", () => {
  const late = { at: at(60_000), text: "a is back" };
  const steps = [
    { at: at(1_500), text: "lease ended" },
    { at: at(2_350), text: "b is the primary" },
    { at: at(2_700), text: "c replicates from b" },
    late,
  ];

  const waterfall = waterfallOf({ ...FAILOVER, steps });

  assert.deepEqual(
    waterfall?.bars.map(({ phase, fromMs, toMs, text }) => `${phase} ${fromMs}-${toMs} ${text}`),
    [
      "outage 0-2400 Writes were unavailable",
      "prepare 0-1500 lease ended",
      "prepare 1500-2200 b was chosen",
      "promote 2200-2350 b is the primary",
      "promote 2350-2400 The new primary was committed",
      "reconfigure 2400-2700 c replicates from b",
    ],
  );
  assert.deepEqual(waterfall.ticksMs, [0, 1_000, 2_000, 3_000]);
  assert.deepEqual(waterfall.laterSteps, [late]);
});

test("an aborted change without a duration still has an axis, and no outage bar", () => {
  const waterfall = waterfallOf({ ...FAILOVER, ended: FAILOVER.began, outcome: "undone", pauseMs: null });

  assert.deepEqual(
    waterfall?.bars.map(({ text }) => text),
    ["b was chosen", "The change was aborted"],
  );
  assert.deepEqual(waterfall.ticksMs, [0, 1]);
});

test("a failover in progress has no waterfall", () => {
  assert.equal(waterfallOf({ ...FAILOVER, ended: null, outcome: "under way" }), null);
});
