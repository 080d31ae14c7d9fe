import assert from "node:assert/strict";
import { test } from "node:test";
import { mapValues } from "./map-values.js";

test("mapValues() keeps the keys in order, and passes each value with its key", () => {
  const result = mapValues({ b: 1, a: 2 }, (value, key) => `${key}=${value}`);

  assert.deepEqual(Object.entries(result), [
    ["b", "b=1"],
    ["a", "a=2"],
  ]);
});
