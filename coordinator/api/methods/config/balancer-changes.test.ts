import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../../../common/config/schema/balancers/balancer.js";
import { envoyConfig } from "../../../../test/support/envoy-golden.js";
import { fakeReplica, nodeRecord } from "../../../../test/support/fake-replica.js";
import { balancerChanges } from "./balancer-changes.js";

test("switching Envoy from ADS to file delivery requires a restart", () => {
  const stateOf = (balancer: BalancerConfig) =>
    fakeReplica([balancer], [nodeRecord("web", "10.0.0.1:80")]).state;
  const ads = stateOf(envoyConfig());
  const file = stateOf(envoyConfig({ mode: "file", deliver: "agents" }));
  const slower = stateOf(envoyConfig({}, { connectTimeoutMs: 9_000 }));
  const applyMethodOf = (next: typeof ads) => balancerChanges(ads, next, false).map(({ price }) => price);

  assert.deepEqual([applyMethodOf(file), applyMethodOf(slower)], [["replaced"], ["runtime"]]);
});
