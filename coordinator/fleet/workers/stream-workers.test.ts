import assert from "node:assert/strict";
import { test } from "node:test";

import { workersFor } from "./stream-workers.js";

test("workers come with a large fleet, as far as there are processors for them", () => {
  assert.deepEqual(
    [2_000, 2_001, 10_000].map((agents) => workersFor(agents, 16)),
    [0, 2, 5],
  );
  assert.deepEqual(
    [1, 2, 4].map((processors) => workersFor(10_000, processors)),
    [0, 1, 3],
  );
});
