import assert from "node:assert/strict";
import { test } from "node:test";
import { parseDocument } from "yaml";

import { mergeConfigs } from "./merge.js";

const BASE = `clusters:
  # the shop
  web: {type: http, nodes: [a:1, b:1, c:1], min_active_nodes: 1}
  old: {type: tcp}
`;

function merged(ours: string, theirs: string, base = BASE): unknown {
  const outcome = mergeConfigs({ base, ours, theirs });
  assert.equal(outcome.kind, "merged", JSON.stringify(outcome));
  return outcome.kind === "merged" ? (parseDocument(outcome.text, { merge: true }).toJS() as unknown) : null;
}

test("changes to the file and to the running configuration are both kept, down to single nodes", () => {
  const ours = BASE.replace("a:1, b:1, c:1", "a:1, b:1, d:1").replace("  old: {type: tcp}\n", "");
  const theirs = BASE.replace("a:1, b:1", "a:1, {addr: b:1, weight: 5}, e:1") + "  api: {type: grpc}\n";

  const outcome = mergeConfigs({ base: BASE, ours, theirs });

  assert.match(outcome.kind === "merged" ? outcome.text : "", /# the shop/);
  assert.deepEqual(merged(ours, theirs), {
    clusters: {
      web: { type: "http", nodes: ["a:1", { addr: "b:1", weight: 5 }, "d:1", "e:1"], min_active_nodes: 1 },
      api: { type: "grpc" },
    },
  });
});

test("if only the file changed, its text is kept byte for byte", () => {
  const ours = `${BASE}# new\nbalancers:\n`;

  assert.deepEqual(mergeConfigs({ base: BASE, ours, theirs: BASE }), { kind: "merged", text: ours });
});

test("different changes to the same key are a conflict, reported without the values", () => {
  const conflict = (ours: string, theirs: string) => mergeConfigs({ base: BASE, ours, theirs });

  assert.deepEqual(
    conflict(
      BASE.replace("min_active_nodes: 1", "min_active_nodes: 2"),
      BASE.replace("min_active_nodes: 1", "min_active_nodes: 3"),
    ),
    { kind: "conflict", paths: ["clusters.web.min_active_nodes"] },
  );
  // Removed on one side, changed on the other.
  assert.deepEqual(
    conflict(BASE.replace("  old: {type: tcp}\n", ""), BASE.replace("old: {type: tcp}", "old: {type: grpc}")),
    {
      kind: "conflict",
      paths: ["clusters.old"],
    },
  );
  assert.deepEqual(conflict(`${BASE}  x: {type: tcp}`, `${BASE}  x: {type: http}`), {
    kind: "conflict",
    paths: ["clusters.x"],
  });
});

test("top-level clusters, anchors and empty sections can be merged", () => {
  const base = "web: &w {type: http, nodes: [a:1]}\nshop: {<<: *w}\nbalancers:\n";
  const theirs =
    "clusters: {web: {type: http, nodes: [a:1, b:1]}, shop: {type: http, nodes: [a:1]}}\nbalancers: {lb: {type: haproxy}}\n";
  const ours = base.replace("shop: {<<: *w}", "shop: {<<: *w, min_active_nodes: 1}");

  const { web, shop, clusters, balancers } = merged(ours, theirs, base) as Record<
    string,
    Record<string, unknown>
  >;

  assert.deepEqual(
    { web, shop, ...clusters },
    {
      web: { type: "http", nodes: ["a:1", "b:1"] },
      shop: { type: "http", nodes: ["a:1"], min_active_nodes: 1 },
    },
  );
  assert.deepEqual(balancers, { lb: { type: "haproxy" } });
});
