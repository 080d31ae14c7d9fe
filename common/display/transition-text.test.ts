import assert from "node:assert/strict";
import { test } from "node:test";

import { transitionPrefix } from "./transition-text.js";

test("a decision that keeps the state is not shown as a change", () => {
  assert.equal(transitionPrefix("healthy", "down"), "healthy →");
  assert.equal(transitionPrefix("down", "down"), "still");
});
