import assert from "node:assert/strict";
import { test } from "node:test";

import type { BalancerJson } from "../../live/model.js";
import { balancerState, rolloutText } from "./sync.js";

test("a load balancer has the state of its most urgent proxy, and is not in sync without proxies", () => {
  const labelOf = (...states: string[]): string =>
    balancerState({ proxies: states.map((state) => ({ state })) } as unknown as BalancerJson).label;

  assert.equal(labelOf("converged", "behind", "failed", "pending"), "Failed");
  assert.equal(labelOf("converged"), "In sync");
  assert.equal(labelOf(), "No proxies");
});

test("a rollout is described by its phase, and by the proxies that were rolled back", () => {
  const textOf = (phase: string, canary = "", rolledBackProxies: string[] = []): string =>
    rolloutText({ rollout: { revision: 7, phase, canary, rolledBackProxies } });

  assert.equal(textOf("canary"), "Revision 7 is waiting for a canary");
  assert.equal(textOf("canary", "a1"), "Revision 7 is on the canary a1");
  assert.equal(textOf("monitoring"), "Revision 7 is being monitored");
  assert.equal(textOf("complete", "", ["a2"]), "Revision 7 is rolled back on a2");
  assert.equal(textOf("complete"), "Revision 7 is rolled out");
});
