import assert from "node:assert/strict";
import { test } from "node:test";

import { transitionPrefix, transitionSuffix } from "./transition-text.js";

test("a decision that keeps the state is not shown as a change", () => {
  assert.equal(transitionPrefix("healthy", "down"), "healthy →");
  assert.equal(transitionPrefix("down", "down"), "still");
});

test("a decision that keeps the state names the role", () => {
  assert.equal(transitionSuffix("healthy", "healthy", "primary"), " as primary");
  assert.equal(transitionSuffix("healthy", "healthy", "none"), " without a role");
  assert.equal(transitionSuffix("down", "down", ""), "");
  assert.equal(transitionSuffix("healthy", "down", "primary"), "");
});
