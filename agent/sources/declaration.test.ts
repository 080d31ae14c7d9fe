import assert from "node:assert/strict";
import { test } from "node:test";
import { buildDeclaration } from "./declaration.js";

const node = (addr: string, attributes = {}) => ({ cluster: "web", addr, attributes });

test("agent.nodes takes precedence over sources, and an earlier source over a later one", () => {
  const { nodes, problems } = buildDeclaration(
    [{ ...node("a:1"), isDisabled: false, isSpare: true }],
    [
      { name: "file:/x", nodes: [node("a:1", { weight: 2 }), node("b:1", { weight: 3 })], problems: [] },
      { name: "file:/y", nodes: [node("b:1", { weight: 4 })], problems: [] },
    ],
  );

  assert.deepEqual(nodes, [node("a:1", { spare: true }), node("b:1", { weight: 3 })]);
  assert.match(problems[0]?.message ?? "", /web\/a:1 of source file:\/x is already declared by agent\.nodes/);
  assert.match(
    problems[1]?.message ?? "",
    /web\/b:1 of source file:\/y is already declared by source file:\/x/,
  );
});

test("a declaration stays within the limits of a coordinator, which would otherwise refuse the agent", () => {
  const many = Array.from({ length: 10_002 }, (_, index) => node(`a:${index + 1}`));
  const large = many.slice(0, 1_000).map(({ addr }) => node(addr, { comment: "x".repeat(4_000) }));
  const declare = (nodes: typeof many) => buildDeclaration([], [{ name: "file:/x", nodes, problems: [] }]);

  assert.equal(declare(many).nodes.length, 10_000);
  assert.match(declare(many).problems[0]?.message ?? "", /2 nodes too many/);
  assert.ok(JSON.stringify(declare(large)).length < 1.1 * 2 ** 20);
});
