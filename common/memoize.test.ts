import assert from "node:assert/strict";
import { test } from "node:test";
import { memoizeByObject } from "./memoize.js";

test("memoizeByObject() computes once per object, and again for an equal object", () => {
  let calls = 0;
  const numberOf = memoizeByObject(() => calls++);
  const key = {};

  assert.deepEqual([numberOf(key), numberOf(key), numberOf({})], [0, 0, 1]);
});
