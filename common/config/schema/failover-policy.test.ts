import assert from "node:assert/strict";
import { test } from "node:test";
import { failoverPolicy } from "./failover-policy.js";

const parse = (value: unknown) => failoverPolicy.safeParse({ presume_dead_after: value });

test("presume_dead_after is a duration or off, and its default is not stored", () => {
  const stored = ["1m", "off", false, "30s", undefined].map((value) => parse(value).data.presumeDeadAfterMs);

  assert.deepEqual(stored, [60_000, "off", "off", undefined, undefined]);
});

test("an invalid presume_dead_after names what would work", () => {
  for (const value of ["never", true, 0, "1s", []])
    assert.match(parse(value).error.issues[0].message, /use off, or a duration of at least 5s/);
});
