import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeRecord } from "../../state/model.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import { consequenceOfLag, laggingProxyNames, trafficText } from "./consequences.js";
import type { ControlContext } from "../context.js";

const NOW_MS = 1_000_000;
const APPLIED = { wantedGeneration: "g2", appliedGeneration: "g2" };

function nodeDownFor(ms: number): NodeRecord {
  const rotation = { place: "out", rule: "certain", sinceMs: NOW_MS - ms } as const;
  return nodeRecord("web", "10.0.0.1:80", { state: "down", rotation });
}

/** What the problem list, the headline and `explain` report for one node behind one proxy. */
function reports(node: NodeRecord, status: Partial<ProxySyncStatus>): readonly unknown[] {
  const proxy = { target: "local", lagMs: 0, ...APPLIED, ...status } as ProxySyncStatus;
  const context = {
    replica: {
      state: {
        nodes: new Map([["web/10.0.0.1:80", node]]),
        runs: new Map(),
        config: { value: { clusters: {}, balancers: { edge: { clusters: ["web"] } } } },
      },
    },
    balancers: { balancers: () => [{ name: "edge", proxies: [proxy] }] },
    clock: { wallMs: () => NOW_MS },
  } as unknown as ControlContext;
  return [
    trafficText([node], context),
    consequenceOfLag("edge", proxy, context),
    laggingProxyNames([node], context),
  ];
}

const MAY_SEND = [
  "Out of rotation, but the load balancer may still send requests to it",
  "It may still send requests to 10.0.0.1:80",
  ["the proxy of edge"],
];
const REMOVED = ["The load balancer has taken it out of rotation", "", []];

test("all reports agree that a stalled proxy may still send to a node that failed during the stall", () => {
  assert.deepEqual(reports(nodeDownFor(5_000), { state: "behind", lagMs: 8_000 }), MAY_SEND);
  assert.deepEqual(
    reports(nodeDownFor(5_000), { state: "behind", lagMs: 5_000, appliedGeneration: "g1" }),
    MAY_SEND,
  );
});

test("a proxy may still send to a removed node while a restarted coordinator has rendered nothing", () => {
  const status = { state: "pending", wantedGeneration: "", appliedGeneration: "" } as const;

  assert.deepEqual(reports(nodeDownFor(5_000), status), MAY_SEND);
});

test("a proxy that has confirmed a node's removal is not reported for it, even if it fails later", () => {
  assert.deepEqual(reports(nodeDownFor(5_000), { state: "converged" }), REMOVED);
  assert.deepEqual(reports(nodeDownFor(60_000), { state: "behind", lagMs: 8_000 }), REMOVED);
  assert.deepEqual(reports(nodeDownFor(60_000), { state: "unreachable" }), REMOVED);
});
