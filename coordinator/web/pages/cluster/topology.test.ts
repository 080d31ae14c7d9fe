import assert from "node:assert/strict";
import { test } from "node:test";

import { topologyOf } from "./topology.js";
import type { Branch } from "./topology.js";

type Server = Parameters<typeof topologyOf>[0][number];

const primary = (addr: string, rest: Partial<Server> = {}): Server => ({
  addr,
  state: "healthy",
  role: "primary",
  facts: { role: "primary", master_replid: addr },
  cutIndex: 5,
  ...rest,
});
const replica = (addr: string, source: string, facts: Server["facts"] = {}): Server =>
  primary(addr, {
    role: "replica",
    facts: { role: "replica", primary: source, link: "connected", ...facts },
  });
const change = (kind: string) => [{ id: "10", kind, from: "a", to: "b", outcome: "done" }];

/** "=" marks a working link to the parent. */
function draw(...args: Parameters<typeof topologyOf>): string {
  const text = ({ node, position, isLinked, children }: Branch<Server>): string =>
    `${isLinked ? "=" : ""}${node.addr} ${position}${children.length === 0 ? "" : ` (${children.map(text).join(", ")})`}`;
  const { primary: root, secondPrimaries, orphans } = topologyOf(...args);
  return [root === null ? "none" : text(root), ...[...secondPrimaries, ...orphans].map(text)].join("; ");
}

test("replicas are placed below their source, also in a chain or under another name", () => {
  const nodes = [
    primary("a"),
    replica("b", "a"),
    replica("c", "b"),
    replica("d", "ip", { master_replid: "a" }),
  ];

  assert.equal(draw(nodes, "a", []), "a primary (=b replica (=c replica), =d replica)");
});

test("a promotion shows before the nodes report their new roles", () => {
  const others = [replica("b", "a"), replica("c", "a")];

  assert.equal(
    draw([primary("a", { state: "down" }), ...others], "b", change("failover")),
    "b primary (a former primary, c replica)",
  );
  assert.equal(
    draw([primary("a"), ...others], "b", change("switchover")),
    "b primary (a former primary (=c replica))",
  );
});

test("a running node that keeps the primary role is a second primary", () => {
  const others = [primary("b"), replica("c", "a")];
  const expected = "b primary; a second primary (=c replica)";

  assert.equal(draw([primary("a"), ...others], "b", change("failover")), expected);
  assert.equal(draw([primary("a", { cutIndex: 11 }), ...others], "b", change("switchover")), expected);
});

test("a new node with its own data has not joined", () => {
  assert.equal(draw([primary("a"), primary("b", { role: "" })], "a", []), "a primary (b not joined)");
});

test("fenced, detached, disconnected and foreign replicas have no link", () => {
  const nodes = [
    replica("a", "127.0.0.1:0"),
    primary("b"),
    replica("c", "127.0.0.1:0"),
    replica("d", "b", { link: "connect" }),
    replica("e", "elsewhere"),
  ];

  assert.equal(
    draw(nodes, "b", change("failover")),
    "b primary (a fenced, c detached, d replica, e replica)",
  );
});

test("without a primary every node is still listed, even in a replication circle", () => {
  const nodes = [replica("a", "b"), replica("b", "a"), primary("c", { role: "", facts: {} })];

  assert.equal(draw(nodes, "", []), "none; a replica; b replica; c role unknown");
});
