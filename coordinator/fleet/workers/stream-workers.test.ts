import assert from "node:assert/strict";
import { test } from "node:test";

import { defaultWorkerCount } from "./stream-workers.js";

test("only a large fleet gets workers, limited by the number of processors", () => {
  assert.deepEqual(
    [2_000, 2_001, 10_000].map((agents) => defaultWorkerCount(agents, 16)),
    [0, 2, 5],
  );
  assert.deepEqual(
    [1, 2, 4].map((processors) => defaultWorkerCount(10_000, processors)),
    [0, 1, 3],
  );
});
