import assert from "node:assert/strict";
import { test } from "node:test";

import { gridOf, valuesOf } from "./series.js";

test("valuesOf() leaves steps without data empty, and includes the step in progress", () => {
  const grid = gridOf({ from: "2026-03-05T03:00:20Z", until: "2026-03-05T03:03:20Z", stepMs: 60_000 });
  const point = (minute: number, latencyP50Ms: number) => ({
    at: `2026-03-05T03:0${minute}:00Z`,
    latencyP50Ms,
    latencyP99Ms: null,
    lagBytes: null,
  });

  assert.deepEqual(valuesOf([point(0, 4), point(3, 7)], "latencyP50Ms", grid), [4, null, null, 7]);
});
