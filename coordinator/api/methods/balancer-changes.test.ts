import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../../common/config/model.js";
import { envoyConfig } from "../../../test/support/envoy-golden.js";
import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import { balancerChanges } from "./balancer-changes.js";

test("an Envoy that is to read files instead of asking has to be started anew", () => {
  const stateOf = (balancer: BalancerConfig) =>
    fakeReplica([balancer], [nodeRecord("web", "10.0.0.1:80")]).state;
  const asking = stateOf(envoyConfig());
  const reading = stateOf(envoyConfig({ mode: "file", deliver: "agents" }));
  const slower = stateOf(envoyConfig({}, { connectTimeoutMs: 9_000 }));
  const priceOf = (next: typeof asking) => balancerChanges(asking, next, false).map(({ price }) => price);

  assert.deepEqual([priceOf(reading), priceOf(slower)], [["replaced"], ["runtime"]]);
});
