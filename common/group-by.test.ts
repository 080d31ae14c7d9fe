import assert from "node:assert/strict";
import { test } from "node:test";

import { groupBy } from "./group-by.js";

test("groupBy() keeps the input order of groups and of their items", () => {
  const groups = groupBy(["web", "db", "api"], (name) => name.length);

  assert.deepEqual(
    [...groups],
    [
      [3, ["web", "api"]],
      [2, ["db"]],
    ],
  );
});
