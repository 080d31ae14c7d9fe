import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterConfig } from "../../../common/config/schema/cluster.js";
import { nodeRecord } from "../../../test/support/fake-replica.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { serviceNodesOf } from "./service-nodes.js";

const AGENTS = new Map([["a1", { id: "a1", networkIdentity: "its host" }]]);

test("discovery returns the nodes in rotation that have a weight, with the network of each loopback address", () => {
  const out = { rotation: { place: "out", rule: "state", sinceMs: 0 } } as const;
  const { nodes, isWaiting } = discover([
    nodeRecord("web", "a:80", { ip: "10.0.0.1", attributes: { weight: 5, backup: true } }),
    nodeRecord("web", "b:80", { state: "down", ...out }),
    nodeRecord("web", "c:80", { attributes: { weight: 0 } }),
    nodeRecord("web", "127.0.0.1:80"),
    nodeRecord("web", "127.0.0.1:81", { declaredBy: "a1" }),
  ]);

  assert.equal(isWaiting, false);
  const rows = [...nodes.values()].map(({ addr, ip, weight, isBackup, networkIdentity }) => [
    addr,
    ip,
    weight,
    isBackup,
    networkIdentity,
  ]);
  assert.deepEqual(rows, [
    ["a:80", "10.0.0.1", 5, true, ""],
    ["127.0.0.1:80", "", 1, false, "ours"],
    ["127.0.0.1:81", "", 1, false, "its host"],
  ]);
});

test("nodes without a verdict are returned after a grace period, or immediately if the cluster has no checks", () => {
  const nodes = [nodeRecord("web", "a:80", { state: "unknown", sinceMs: 1_000 })];

  const [soon, late] = [discover(nodes, { nowMs: 2_000 }), discover(nodes, { nowMs: 60_000 })];
  const unchecked = discover(nodes, { nowMs: 2_000, cluster: { checks: [] } });

  assert.deepEqual([soon.nodes.size, soon.isWaiting], [0, true]);
  assert.deepEqual([late.nodes.size, late.isWaiting], [1, false]);
  assert.deepEqual([unchecked.nodes.size, unchecked.isWaiting], [1, false]);
});

test("a Redis primary is listed as the primary until it is down", () => {
  const primary = nodeRecord("web", "a:1", { role: "primary" });
  const replica = nodeRecord("web", "b:1", { role: "replica" });
  const rolesOf = (records: readonly NodeRecord[]) =>
    [...discover(records, { cluster: { type: "redis" } }).nodes.values()].map(
      ({ addr, isPrimary, isReplica }) => [addr, isPrimary, isReplica],
    );

  assert.deepEqual(rolesOf([primary, replica]), [
    ["a:1", true, true],
    ["b:1", false, true],
  ]);
  const dead = { ...primary, state: "down", rotation: { place: "out", rule: "state", sinceMs: 0 } } as const;
  assert.deepEqual(rolesOf([dead, replica]), [["b:1", false, true]]);
});

function discover(
  records: readonly NodeRecord[],
  { nowMs = 60_000, cluster = {} }: { nowMs?: number; cluster?: Partial<ClusterConfig> } = {},
) {
  const state = {
    failovers: new Map(),
    config: { value: { clusters: {} } },
    nodes: new Map(records.map((record) => [record.addr, record])),
    agents: AGENTS,
    members: new Map(),
  };
  return serviceNodesOf(
    {
      name: "web",
      type: "tcp",
      checks: [{ id: "tcp", options: {} }],
      ...cluster,
    } as unknown as ClusterConfig,
    records,
    { state: state as never, networkIdentity: "ours", nowMs },
  );
}

test("without checks, nodes without a verdict are returned even if another server has exited", () => {
  const nodes = [
    nodeRecord("web", "a:80", { state: "unknown" }),
    nodeRecord("web", "b:80", { state: "down" }),
  ];

  assert.deepEqual([...discover(nodes, { cluster: { checks: [] } }).nodes.keys()], ["a:80"]);
});
