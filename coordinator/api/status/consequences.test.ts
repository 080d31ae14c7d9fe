import assert from "node:assert/strict";
import { test } from "node:test";

import type { NodeRecord } from "../../state/model.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import { consequenceOfLag, lateProxies, trafficWords } from "./consequences.js";
import type { ControlContext } from "../context.js";

const NOW_MS = 1_000_000;
const TAKEN = { wantedGeneration: "g2", appliedGeneration: "g2" };

function lostAgo(ms: number): NodeRecord {
  const rotation = { place: "out", rule: "certain", sinceMs: NOW_MS - ms } as const;
  return nodeRecord("web", "10.0.0.1:80", { state: "down", rotation });
}

/** What the list of problems, the headline and `explain` say of one node behind one proxy. */
function told(node: NodeRecord, line: Partial<ProxySyncStatus>): readonly unknown[] {
  const proxy = { target: "local", lagMs: 0, ...TAKEN, ...line } as ProxySyncStatus;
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
    trafficWords([node], context),
    consequenceOfLag("edge", proxy, context),
    lateProxies([node], context),
  ];
}

const MAY_SEND = [
  "Out of rotation, but the load balancer may still send requests to it",
  "It may still send requests to 10.0.0.1:80",
  ["the proxy of edge"],
];
const LEAVES_OUT = ["The load balancer has taken it out of rotation", "", []];

test("a proxy that stands still may send to whom it has lost since, in every place alike", () => {
  assert.deepEqual(told(lostAgo(5_000), { state: "behind", lagMs: 8_000 }), MAY_SEND);
  assert.deepEqual(
    told(lostAgo(5_000), { state: "behind", lagMs: 5_000, appliedGeneration: "g1" }),
    MAY_SEND,
  );
});

test("a proxy that has taken a node's leave sends it nothing, whatever became of the proxy later", () => {
  assert.deepEqual(told(lostAgo(5_000), { state: "converged" }), LEAVES_OUT);
  assert.deepEqual(told(lostAgo(60_000), { state: "behind", lagMs: 8_000 }), LEAVES_OUT);
  assert.deepEqual(told(lostAgo(60_000), { state: "unreachable" }), LEAVES_OUT);
});
