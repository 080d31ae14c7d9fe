import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { BalancerSyncStatus } from "../../deliver/sync-status.js";
import type { ControlContext } from "../context.js";
import { drainStatusOf } from "./drain-status.js";

test("a load balancer confirms a drain only if its configuration is rendered", () => {
  const replica = fakeReplica([{ name: "edge", clusters: ["web"] } as unknown as BalancerConfig], []);
  const unconfirmed = (status: Partial<BalancerSyncStatus>) =>
    drainStatusOf(nodeRecord("web", "10.0.0.1:80"), {
      replica,
      balancers: { balancers: () => [{ name: "edge", proxies: [], refusals: [], ...status }] },
      fleet: { sessions: () => [] },
      clock: new VirtualClock(),
    } as unknown as ControlContext).unconfirmed;

  assert.deepEqual(unconfirmed({ wantedGeneration: "g1" }), []);
  assert.deepEqual(unconfirmed({ wantedGeneration: "g1", refusals: ["no nodes"] }), ["edge"]);
  assert.deepEqual(unconfirmed({ wantedGeneration: "" }), ["edge"]);
});
