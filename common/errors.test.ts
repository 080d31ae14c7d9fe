import assert from "node:assert/strict";
import { test } from "node:test";
import { messageOf } from "./errors.js";

test("a name whose addresses all refuse is told with each of them", () => {
  const refusals = ["::1:25", "127.0.0.1:25"].map((address) => new Error(`ECONNREFUSED ${address}`));

  assert.equal(messageOf(new AggregateError(refusals)), "ECONNREFUSED ::1:25; ECONNREFUSED 127.0.0.1:25");
});
