import assert from "node:assert/strict";
import { test } from "node:test";

import { poolConfigEffects } from "../../../../modules/pools/config-effects.js";
import { aCluster, aNode, aRecord, aState } from "../../../../test/support/decision-fixtures.js";
import { nodeRecord } from "../../../../test/support/fake-replica.js";
import type { BalancerSyncStatus } from "../../../deliver/sync-status.js";
import type { PoolServerRecord } from "../../../state/model.js";
import { emptyState } from "../../../state/state.js";
import { configEffectsOf } from "./config-effects.js";

test("a long plan names the primary first, and the pool servers and proxies that a removal affects", () => {
  const nodes = Array.from({ length: 10 }, (_, at) =>
    nodeRecord("cache", `10.0.0.${at}:6379`, { role: at === 9 ? "primary" : "replica" }),
  );
  const server = { id: "cache-1", cluster: "cache", phase: "serving" } as PoolServerRecord;
  const proxies = ["a1", "a2"].map((target) => ({ target, health: { connections: 7 } }));

  const preview = {
    before: {
      ...emptyState(),
      nodes: new Map(nodes.map((node) => [`cache/${node.addr}`, node])),
      poolServers: new Map([[server.id, server]]),
    },
    after: emptyState(),
    admitted: [],
    evicted: [],
    balancers: [{ name: "edge", proxies } as unknown as BalancerSyncStatus],
  };
  const effects = configEffectsOf(preview, poolConfigEffects(preview));

  assert.equal(effects[0], "node cache/10.0.0.9:6379 is removed: primary, healthy, in rotation");
  assert.deepEqual(effects.slice(-3), [
    "2 more nodes of cluster cache are removed",
    "cluster cache stops its 1 pool server",
    "load balancer edge stops updating its 2 proxies: a1, a2, with 14 open connections",
  ]);
});

test("a plan says that a replaced node stays only briefly", () => {
  const node = aNode(1);
  const before = aState([{ ...aCluster(), nodes: [{ addr: node.addr }] }], [aRecord(node)]);
  const after = aState([aCluster()], [aRecord(node, { leavesAtMs: 60_000 })]);
  const effects = configEffectsOf(
    {
      before: { ...emptyState(), ...before },
      after: { ...emptyState(), ...after },
      admitted: [],
      evicted: [],
      balancers: [],
    },
    [],
  );

  assert.match(effects.join(), /is kept briefly, until new nodes can serve/);
});
