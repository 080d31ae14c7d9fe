import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { clusterOf } from "../../../test/support/cluster-config.js";
import { haproxyConfig } from "../../../test/support/haproxy-views.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { StateMachine } from "../machine.js";
import { rolloutHoldOf } from "./rollouts.js";
import type { RolloutStep } from "./rollouts.js";

const FIRST = haproxyConfig();
const SECOND = haproxyConfig({ algorithm: "leastconn" });
const THIRD = haproxyConfig({ algorithm: "source" });

test("a rollout keeps the last settled settings for a rollback", () => {
  const tier = new Tier();
  tier.configure(FIRST);
  assert.equal(tier.rollout(), undefined);

  tier.configure(SECOND);
  assert.deepEqual([tier.rollout()?.phase, tier.rollout()?.before.algorithm], ["everywhere", "roundrobin"]);
  tier.configure(THIRD);
  assert.equal(tier.rollout()?.before.algorithm, "roundrobin");

  tier.move({ kind: "settled" });
  tier.configure(SECOND);
  assert.equal(tier.rollout()?.before.algorithm, "source");
  assert.deepEqual(
    restoreMachine(snapshotOf(tier.machine)).view.rollouts,
    new Map(tier.machine.view.rollouts),
  );
});

test("there is no rollout if only delivery options change, or if the previous settings are restored", () => {
  const tier = new Tier();
  tier.configure(FIRST);
  tier.configure({ ...FIRST, canaryMs: 5_000 });
  assert.equal(tier.rollout(), undefined);

  tier.configure(SECOND);
  tier.configure(FIRST);
  assert.equal(tier.rollout(), undefined);
});

test("there is no rollout if the proxy type or mode changes, or a cluster is removed", () => {
  for (const next of [haproxyConfig({ type: "nginx" }), haproxyConfig({ mode: "include" })]) {
    const tier = new Tier();
    tier.configure(FIRST);
    tier.configure(next);
    assert.equal(tier.rollout(), undefined);
  }
  const tier = new Tier();
  tier.configure(haproxyConfig({ clusters: ["web", "api"] }), ["web", "api"]);
  tier.configure(haproxyConfig({ clusters: ["web"] }), ["web"]);
  assert.equal(tier.rollout(), undefined);
});

test("a rollout goes to the canary and then to all proxies, and can be rolled back on one or all", () => {
  const tier = new Tier();
  tier.configure(FIRST);
  tier.configure({ ...SECOND, canaryMs: 5_000 });
  const holds = (): readonly unknown[] =>
    ["edge-1", "edge-2"].map((proxy) => rolloutHoldOf(tier.rollout(), proxy)?.kind ?? null);
  assert.deepEqual(holds(), ["waits", "waits"]);

  tier.move({ kind: "canary", proxy: "edge-1" });
  assert.deepEqual(holds(), [null, "waits"]);
  tier.move({ kind: "everywhere" });
  assert.deepEqual(holds(), [null, null]);
  tier.move({ kind: "returned", proxy: "edge-2", reason: "it fell over" });
  assert.deepEqual(holds(), [null, "returned"]);
  tier.move({ kind: "returned", proxy: null, reason: "" });
  assert.deepEqual(holds(), ["returned", "returned"]);
  tier.move({ kind: "settled" });
  assert.deepEqual(holds(), [null, null]);

  assert.deepEqual(
    tier.machine.view.events.filter(({ type }) => type === "rollout").map(({ message }) => message),
    [
      'Load balancer "front": applying the settings of revision 3 to the canary proxy "edge-1"',
      'Load balancer "front": applying the settings of revision 3 to all proxies',
      'Load balancer "front": rolling back proxy "edge-2" to the settings from before revision 3: it fell over',
      'Load balancer "front": rolling back to the settings from before revision 3',
      'Load balancer "front": applying the settings of revision 3 again, without automatic rollback',
    ],
  );
});

test("a step for another revision is rejected", () => {
  const tier = new Tier();
  tier.configure(FIRST);
  tier.configure(SECOND);
  const { revision = 0 } = tier.rollout() ?? {};
  tier.configure(THIRD);
  const before = tier.rollout();

  const result = tier.propose({
    type: "moveRollout",
    balancer: "front",
    revision,
    step: { kind: "returned", proxy: null, reason: "late" },
  });

  assert.equal(result.isAccepted ? "" : result.code, "CONFLICT");
  assert.equal(tier.rollout(), before);
});

test("there are no rollouts until all coordinators support them", () => {
  const tier = new Tier(2);
  tier.configure(FIRST);
  tier.configure(SECOND);
  assert.equal(tier.rollout(), undefined);
});

class Tier {
  readonly machine = new StateMachine();

  constructor(level = 3) {
    this.propose({ type: "raiseFeatureLevel", level, version: "1.0.0" });
  }

  rollout() {
    return this.machine.view.rollouts.get("front");
  }

  configure(balancer: BalancerConfig, clusters: readonly string[] = ["web"]): void {
    this.propose({
      type: "applyConfig",
      config: {
        clusters: Object.fromEntries(clusters.map((name) => [name, clusterOf({ name })])),
        balancers: { front: balancer },
      },
      yaml: JSON.stringify(balancer),
      source: "api",
      fileHash: "",
      ifRevision: null,
    });
  }

  move(step: RolloutStep): void {
    const result = this.propose({
      type: "moveRollout",
      balancer: "front",
      revision: this.rollout()?.revision ?? 0,
      step,
    });
    assert.ok(result.isAccepted);
  }

  propose(command: Command) {
    const payload = encodeCommand({ atMs: 1_000_000, by: "test", command });
    return this.machine.apply({ index: this.machine.view.index + 1, term: 1, payload }).result;
  }
}
