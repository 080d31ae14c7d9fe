import assert from "node:assert/strict";
import { test } from "node:test";
import { messageOf, hasCode, tryOr } from "./errors.js";

test("messageOf() lists the error of each address when all addresses of a host refuse the connection", () => {
  const refusals = ["::1:25", "127.0.0.1:25"].map((address) => new Error(`ECONNREFUSED ${address}`));

  assert.equal(messageOf(new AggregateError(refusals)), "ECONNREFUSED ::1:25; ECONNREFUSED 127.0.0.1:25");
});

test("hasCode() matches only errors with that code", () => {
  assert.equal(hasCode(Object.assign(new Error("missing"), { code: "ENOENT" }), "ENOENT"), true);
  assert.equal(hasCode(new Error("ENOENT"), "ENOENT"), false);
  assert.equal(hasCode(null, "ENOENT"), false);
});

test("tryOr() returns the fallback only if the attempt throws", () => {
  const parse = (text: string): unknown => tryOr(() => JSON.parse(text), "invalid");

  assert.deepEqual(["null", "{"].map(parse), [null, "invalid"]);
});
