import assert from "node:assert/strict";
import { test } from "node:test";
import type { Grant } from "../../../common/auth/roles.js";
import {
  ExplainResponseSchema,
  GetStatusResponseSchema,
  ListFailoversResponseSchema,
  ListNodesResponseSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { emptyState } from "../../state/state.js";
import { KnownSecrets } from "./known-secrets.js";
import { redact } from "./redact.js";

const CONTEXT = { replica: { state: emptyState() }, secrets: new KnownSecrets(emptyState(), {}) };
const GUEST: Grant = { role: "guest", clusters: null };
const WEB_VIEWER: Grant = { role: "viewer", clusters: ["web"] };

test("fields that may hold secrets are removed for guests at every nesting level", () => {
  const response = {
    node: { cluster: "web", addr: "a:1", attributes: { password: "hush" } },
    runs: [{ id: "r1", cluster: "web", outputTail: "hush", error: "hush", exitCode: 1 }],
    balancers: [{ name: "edge", clusters: ["web"], config: "hush" }],
  };

  const redacted = redact(GUEST, ExplainResponseSchema, response, CONTEXT);

  assert.deepEqual(redacted, {
    node: { cluster: "web", addr: "a:1" },
    runs: [{ id: "r1", cluster: "web", exitCode: 1 }],
    balancers: [{ name: "edge", clusters: ["web"] }],
  });
  assert.equal(redact({ role: "admin", clusters: null }, ExplainResponseSchema, response, CONTEXT), response);
});

test("a caller limited to one cluster gets nothing about other clusters", () => {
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
  assert.deepEqual(redact(WEB_VIEWER, ListNodesResponseSchema, { nodes }, CONTEXT), {
    nodes: nodes.slice(0, 1),
  });
  assert.deepEqual(redact(WEB_VIEWER, ListFailoversResponseSchema, { failovers }, CONTEXT), {
    failovers: failovers.slice(1),
  });
  assert.deepEqual(redact(WEB_VIEWER, GetStatusResponseSchema, status, CONTEXT), {
    clusters: [{ name: "web" }],
    problems: status.problems.slice(1),
    balancers: [{ name: "edge", clusters: ["web"] }, status.balancers[1]],
  });
});
