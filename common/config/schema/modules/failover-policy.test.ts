import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../load.js";
import { failoverPolicy } from "./failover-policy.js";

const parse = (value: unknown) => failoverPolicy.schema.safeParse({ presume_dead_after: value });

function load(value: unknown) {
  const cache = { type: "redis", failover_policy: { presume_dead_after: value } };
  return parseConfigText(JSON.stringify({ clusters: { cache } }), "a.yaml", {}).replicated.clusters["cache"];
}

test("presume_dead_after is a duration or off, and its default is not stored", () => {
  const stored = ["1m", "off", false, "10s", undefined].map(
    (value) => load(value).failoverPolicy.presumeDeadAfterMs,
  );

  assert.deepEqual(stored, [60_000, "off", "off", undefined, undefined]);
});

test("an invalid presume_dead_after names what would work", () => {
  for (const value of ["never", true, 0, "1s", []])
    assert.match(parse(value).error.issues[0].message, /use off, or a duration of at least 5s/);
});
