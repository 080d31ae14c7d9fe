import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeJson } from "../../live/model.js";
import { filterNodes, trafficOf } from "./node-rows.js";

const node = (addr: string, rest: Partial<NodeJson> = {}): NodeJson =>
  ({ addr, state: "healthy", overlay: "", agent: "", role: "", routedRole: "", ...rest }) as NodeJson;
const NODES = [
  node("a:1", { agent: "Rack-1" }),
  node("b:1", { overlay: "drain" }),
  node("c:1", { rotationRule: "damping" }),
  node("d:1", { state: "down", agent: "rack-1" }),
  node("e:1"),
];
const listed = (text: string, state: string): string =>
  filterNodes(NODES, text, state)
    .map(({ addr }) => addr[0])
    .join("");

test("nodes are listed worst first, and flapping counts as unhealthy", () => {
  assert.equal(listed("", ""), "dcbae");
  assert.equal(listed("", "unhealthy"), "dc");
  assert.equal(listed("", "override"), "b");
});

test("every word of the text filter must match, in any case", () => {
  assert.equal(listed(" RACK ", ""), "da");
  assert.equal(listed("rack down", ""), "d");
  assert.equal(listed("rack", "healthy"), "a");
});

test("a replica shows reads only if something routes them to it, whether or not it is in rotation", () => {
  for (const place of [{ active: true }, { routedRole: "replica" }])
    for (const reads of ["none", "offered"])
      assert.doesNotMatch(
        trafficOf(node("a:1", { role: "replica", reads, ...place }), "b:1"),
        /reads|rotation/,
      );
});

test("a node out of rotation still gets traffic if clients are routed to its role", () => {
  assert.equal(
    trafficOf(node("a:1", { role: "replica", routedRole: "replica", reads: "routed" }), "b:1"),
    "reads",
  );
  assert.equal(trafficOf(node("a:1", { role: "primary", routedRole: "primary" }), "a:1"), "writes");
  assert.equal(trafficOf(node("a:1", { role: "primary" }), "b:1"), "none");
});
