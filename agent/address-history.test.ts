import assert from "node:assert/strict";
import { test } from "node:test";
import { withAddresses } from "./address-history.js";

test("a lost address is remembered until the host has it again, up to a limit", () => {
  const first = { current: ["10.0.0.1", "10.0.0.2"], former: [] };

  const moved = withAddresses(withAddresses(first, []), ["10.0.0.2", "10.0.0.3"]);

  assert.deepEqual(moved.former, ["10.0.0.1"]);
  assert.equal(withAddresses(moved, ["10.0.0.2", "10.0.0.3"]), moved);
  assert.deepEqual(withAddresses(moved, first.current).former, ["10.0.0.3"]);
  const many = { current: Array.from({ length: 100 }, (_, at) => `10.0.1.${at}`), former: [] };
  assert.equal(withAddresses(many, []).former.length, 64);
});
