import assert from "node:assert/strict";
import { test } from "node:test";
import type { Grant } from "../../../common/auth/roles.js";
import {
  ExplainResponseSchema,
  GetStatusResponseSchema,
  ListFailoversResponseSchema,
  ListNodesResponseSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { within } from "./within.js";

const GUEST: Grant = { role: "guest", clusters: null };
const OF_WEB: Grant = { role: "viewer", clusters: ["web"] };

test("guests hear of everything but what may hold secrets, wherever it stands", () => {
  const answer = {
    node: { cluster: "web", addr: "a:1", attributes: { password: "hush" } },
    runs: [{ id: "r1", cluster: "web", outputTail: "hush", error: "hush", exitCode: 1 }],
    balancers: [{ name: "edge", clusters: ["web"], config: "hush" }],
  };

  const told = within(GUEST, ExplainResponseSchema, answer);

  assert.deepEqual(told, {
    node: { cluster: "web", addr: "a:1" },
    runs: [{ id: "r1", cluster: "web", exitCode: 1 }],
    balancers: [{ name: "edge", clusters: ["web"] }],
  });
  assert.equal(within({ role: "viewer", clusters: null }, ExplainResponseSchema, answer), answer);
});

test("whoever is let in for one cluster hears of no other", () => {
  const nodes = [
    { cluster: "web", addr: "a:1", attributes: { rack: "7" } },
    { cluster: "shop", addr: "b:1" },
  ];
  const status = {
    clusters: [{ name: "web" }, { name: "shop" }],
    problems: [
      { subject: "node shop/b:1", message: "down" },
      { subject: "cluster web", message: "panic" },
      { subject: "coordinators", message: "one is missing" },
    ],
    balancers: [
      { name: "edge", clusters: ["web", "shop"], config: "of both" },
      { name: "mine", clusters: ["web"], config: "mine" },
      { name: "theirs", clusters: ["shop"], config: "theirs" },
    ],
  };

  const failovers = [
    { id: "7", cluster: "shop" },
    { id: "8", cluster: "web" },
  ];
  assert.deepEqual(within(OF_WEB, ListNodesResponseSchema, { nodes }), { nodes: nodes.slice(0, 1) });
  assert.deepEqual(within(OF_WEB, ListFailoversResponseSchema, { failovers }), {
    failovers: failovers.slice(1),
  });
  assert.deepEqual(within(OF_WEB, GetStatusResponseSchema, status), {
    clusters: [{ name: "web" }],
    problems: status.problems.slice(1),
    balancers: [{ name: "edge", clusters: ["web", "shop"] }, status.balancers[1]],
  });
});
