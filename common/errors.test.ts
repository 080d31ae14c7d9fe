import assert from "node:assert/strict";
import { test } from "node:test";
import { messageOf } from "./errors.js";

test("messageOf() lists the error of each address when all addresses of a host refuse the connection", () => {
  const refusals = ["::1:25", "127.0.0.1:25"].map((address) => new Error(`ECONNREFUSED ${address}`));

  assert.equal(messageOf(new AggregateError(refusals)), "ECONNREFUSED ::1:25; ECONNREFUSED 127.0.0.1:25");
});
