import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../common/logger.js";
import { VirtualClock } from "../../common/virtual-clock.js";
import { Rollouts } from "./rollouts.js";
import type { RolloutsOptions } from "./rollouts.js";

test("settings that do their harm before the first look at the proxy go back as well", async (t) => {
  const clock = new VirtualClock();
  const rollout = { balancer: "front", revision: 3, phase: "everywhere", returned: {} };
  const state = { rollouts: new Map([["front", rollout]]), config: { value: { balancers: {} } } };
  const steps: unknown[] = [];
  let problem = "";
  const rollouts = new Rollouts({
    ...({
      replica: { state, propose: async ({ step }: { step: unknown }) => steps.push(step) },
      log: { leadership: () => ({ isLeader: true }) },
    } as unknown as Pick<RolloutsOptions, "replica" | "log">),
    clock,
    logger: silentLogger,
    lookAt: async () => void (problem = "unwell"),
    standings: () => [{ proxy: "local@c1", state: "converged", error: "", problem }],
    refusalOf: () => "",
  });
  t.after(() => rollouts.close());

  rollouts.wake();
  await clock.advance(1_500);

  assert.deepEqual(steps, [{ kind: "returned", proxy: "local@c1", reason: "unwell" }]);
});
