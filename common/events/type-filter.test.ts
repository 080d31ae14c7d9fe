import assert from "node:assert/strict";
import { test } from "node:test";

import { matchesEventType, parseEventType } from "./type-filter.js";

test("parseEventType() accepts full types, prefixes and the alias changed", () => {
  assert.equal(parseEventType("state"), "state");
  assert.equal(parseEventType("agent"), "agent");
  assert.equal(parseEventType("agent.lost"), "agent.lost");
  assert.equal(parseEventType("changed"), "nodes");
});

test("parseEventType() rejects a misspelt type, which would silently match nothing", () => {
  for (const text of ["states", "agent.", "", "constructor"]) {
    assert.throws(() => parseEventType(text), {
      code: "INVALID_ARGUMENT",
      message: /expected one of state, active/,
    });
  }
});

test("matchesEventType() matches whole segments only", () => {
  assert.ok(matchesEventType("agent.lost", "agent"));
  assert.ok(!matchesEventType("agent.lost", "age"));
  assert.ok(!matchesEventType("nodes", "node"));
});
