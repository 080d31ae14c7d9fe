import assert from "node:assert/strict";
import { test } from "node:test";

import { SCRIPT_START_MS, ScriptedState } from "../../../test/support/scripted-state.js";
import { activeAddrs, allAddrs } from "../state.js";
import { clustersToRotate } from "./rotation.js";

const addrs = (names) => [...names].map((name) => `${name}:1`);
const keys = (names) => addrs(names).map((addr) => `web/${addr}`);
const config = (names) =>
  `{web: {type: http, nodes: ${JSON.stringify(addrs(names))}, health_checks: [{type: tcp}], triggers: [{on: [state, active], do: [{type: shell, commands: ["true"]}]}]}}`;
/** The nodes in rotation, and all nodes. */
const shown = ({ state }) =>
  [activeAddrs, allAddrs].map((list) => list(state, "web").join("").replaceAll(":1", "")).join(" of ");

function wait(script, untilMs) {
  return script
    .at(untilMs)
    .apply({ type: "rotate", clusters: clustersToRotate(script.state, SCRIPT_START_MS + untilMs) });
}

const SOURCES = {
  "the configuration": (script, names) => script.configure(config(names)),
  "an agent": (script, names) =>
    script.apply({
      type: "declareNodes",
      agentId: "a1",
      nodes: addrs(names).map((addr) => ({ cluster: "web", addr, attributes: {} })),
    }),
};

for (const [source, list] of Object.entries(SOURCES)) {
  const serving = (level, details) =>
    list(new ScriptedState(config(""), level), "abc").decide(keys("abc"), "healthy", details);

  test(`nodes that ${source} replaces serve until the new ones can`, () => {
    const script = list(serving(), "xyz");

    assert.equal(shown(script), "abc of abcxyz");
    assert.equal(shown(script.decide(keys("a"), "down", { isConclusive: true })), "bc of abcxyz");
    assert.equal(shown(script.decide(keys("xyz"), "down").decide(keys("x"), "healthy")), "bcx of abcxyz");
    assert.equal(shown(script.decide(keys("ayz"), "healthy")), "xyz of xyz");
  });

  test(`nodes that ${source} replaces go in the end, even if it keeps adding nodes that never start`, () => {
    const script = list(serving(), "x").decide(keys("x"), "down");

    assert.equal(shown(list(wait(script, 30_000), "y")), "abc of abcy");
    for (const [at, name] of [..."pqrs"].entries()) list(wait(script, 60_000 + at * 30_000), name);
    assert.equal(shown(script), " of s");
  });

  test(`nodes stay if ${source} or an operator lists them again`, () => {
    const add = {
      type: "addNode",
      node: { cluster: "web", addr: "a:1" },
      attributes: {},
      isIdempotent: false,
    };

    assert.equal(shown(wait(list(list(serving(), "xyz"), "abc"), 600_000)), "abc of abc");
    assert.equal(shown(wait(list(serving(), "xyz").apply(add), 600_000)), "a of axyz");
  });

  test(`nodes that ${source} removes go immediately if enough remain, none follows, or they have a role`, () => {
    assert.equal(shown(list(serving(), "abx")), "ab of abx");
    assert.equal(shown(list(serving(), "")), " of ");
    assert.equal(shown(list(serving(undefined, { role: "primary" }), "x")), " of x");
    assert.equal(shown(list(serving(22), "x")), " of x");
  });
}

test("a removed container goes immediately", () => {
  const declare = (addr) => ({
    type: "declareNodes",
    agentId: "a1",
    nodes: [{ cluster: "web", addr, attributes: { container: "web" } }],
  });
  const script = new ScriptedState(config("")).apply(declare("a:1")).decide(keys("a"), "healthy");

  assert.equal(shown(script.apply(declare("x:1"))), " of x");
});
