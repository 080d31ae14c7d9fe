import assert from "node:assert/strict";
import { test } from "node:test";
import type { TriggerConfig } from "../../common/config/schema/triggers/trigger.js";
import { EMPTY_OUTCOME, failedOutcome } from "../../common/triggers/actions/action.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { pagerOf, TriggerTier } from "../../test/support/trigger-tier.js";
import { captureSnapshot } from "../state/machine.js";
import { openRuns } from "../state/triggers/run-records.js";

const [A, B] = ["10.0.0.1:80", "10.0.0.2:80"] as const;
const MINUTE = 60_000;
const UNREACHABLE = { ...failedOutcome("refused"), position: 0 };
const CERTIFICATE = {
  kind: "nodeCertificate",
  coordinator: "",
  cluster: "web",
  endsAtMs: 9,
  addrs: [A],
  nodes: 1,
} as const;

type Cause = { readonly on: TriggerConfig["on"]; readonly set: (tier: TriggerTier, isOver: boolean) => void };

const setNode: Cause["set"] = (tier, isOver) => {
  if (tier.machine.view.nodes.has(`web/${B}`)) tier.judge("web", isOver ? "healthy" : "down", [B]);
};
const CAUSES: Readonly<Record<string, Cause>> = {
  "an incident": { on: ["incident"], set: setNode },
  "a node's state": { on: ["state"], set: setNode },
  "a change of the rotation": { on: ["active"], set: setNode },
  "a certificate": {
    on: ["incident"],
    set: (tier, isOver) =>
      void tier.propose({ type: "noteCondition", condition: { ...CERTIFICATE, sinceMs: tier.atMs }, isOver }),
  },
  "a lost agent": {
    on: ["incident"],
    set: (tier, isOver) => {
      const [open] = [...tier.machine.view.conditions.values()].filter((each) => each.kind === "lostAgents");
      const reportedMs = open?.reportedMs ?? tier.atMs;
      tier.propose({
        type: "noteCondition",
        condition: { kind: "lostAgents", coordinator: "", reportedMs, agents: isOver ? [] : ["a1"] },
        isOver,
      });
    },
  },
};

function assertAllResolved(tier: TriggerTier, message?: string): void {
  tier.work(5 * MINUTE);
  const { sentAlerts, runs } = tier.machine.view;
  assert.deepEqual([...tier.pages, ...sentAlerts.keys(), ...openRuns(runs)], [], message);
}

for (const [name, { on, set }] of Object.entries(CAUSES)) {
  const web = (more: Partial<TriggerConfig> = {}) =>
    clusterOf({
      name: "web",
      nodes: [nodeOf(A), nodeOf(B)],
      triggers: [{ ...triggerOf("pager", on), actions: [pagerOf("k")], ...more }],
    });
  const healthyTier = (): TriggerTier => {
    const tier = new TriggerTier(web());
    assertAllResolved(tier);
    return tier;
  };
  const paged = (tier = healthyTier()): TriggerTier => {
    set(tier, false);
    tier.work(2 * MINUTE);
    assert.equal(tier.pages.size, 1);
    return tier;
  };

  test(`the alert for ${name} is resolved after any change of the configuration`, () => {
    const changes = {
      none: [web()],
      "cluster removed": [],
      "node removed": [{ ...web(), nodes: [nodeOf(A)] }],
      "trigger removed": [{ ...web(), triggers: [] }],
      "trigger renamed": [web({ id: "other" })],
      "key replaced": [web({ actions: [pagerOf("new")] })],
      "receiver inserted": [web({ actions: [pagerOf("new"), pagerOf("k")] })],
    };
    for (const [change, clusters] of Object.entries(changes)) {
      for (const isChangedFirst of [true, false]) {
        const tier = paged();

        if (isChangedFirst) tier.configure(...clusters);
        set(tier, true);
        tier.wait(MINUTE);
        tier.configure(...clusters);

        assertAllResolved(tier, change);
      }
    }
  });

  test(`the alert for ${name} is resolved when its receiver returns after an hour`, () => {
    const tier = paged();

    set(tier, true);
    tier.work(60 * MINUTE, UNREACHABLE);

    assertAllResolved(tier);
  });

  test(`the alert for ${name} that a backup lacks is resolved when its cause ends, and not before`, async () => {
    const tier = healthyTier();
    const backup = captureSnapshot(tier.machine.view);
    const alerts = [...paged(tier).machine.view.sentAlerts.values()];

    await tier.machine.load(backup);
    set(tier, false);
    for (const alert of alerts) tier.propose({ type: "adoptAlert", alert });
    await tier.machine.load(captureSnapshot(tier.machine.view));
    tier.work(2 * MINUTE);
    assert.equal(tier.pages.size, 2);
    set(tier, true);

    assertAllResolved(tier);
  });

  if (!on.includes("incident")) continue;

  test(`the alert for ${name} has one resolution, also if its receiver's timeout changes`, () => {
    const tier = paged();

    tier.configure(web({ actions: [{ ...pagerOf("k"), timeoutMs: 1_000 }] }));
    set(tier, true);

    assertAllResolved(tier);
    assert.equal(tier.attempts.length, 2);
  });

  test(`the alert for ${name} is resolved again if a lost leader sends it late`, () => {
    const tier = healthyTier();
    set(tier, false);
    tier.wait(MINUTE);
    const frozen = tier.start();
    frozen.end(failedOutcome("unknown"), { isLost: true });
    set(tier, true);
    tier.wait(MINUTE);
    assertAllResolved(tier);

    frozen.end(EMPTY_OUTCOME);

    assertAllResolved(tier);
  });
}
