import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../common/logging/logger.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import type { RolloutStep } from "../state/proxies/rollouts.js";
import { Rollouts } from "./rollouts.js";
import type { RolloutsOptions } from "./rollouts.js";

test("every proxy that breaks before the first evaluation is rolled back, but none that was already unhealthy", async (t) => {
  const clock = new VirtualClock();
  const returned: Record<string, string> = {};
  const record = () => ({ balancer: "front", revision: 3, phase: "everywhere", returned: { ...returned } });
  const state = { rollouts: new Map([["front", record()]]), config: { value: { balancers: {} } } };
  const propose = async ({ step }: { readonly step: Extract<RolloutStep, { kind: "returned" }> }) => {
    returned[step.proxy ?? "all"] = step.reason;
    state.rollouts.set("front", record());
  };
  const problems = { ailing: "as ever", one: "", two: "" };
  const rollouts = new Rollouts({
    ...({ replica: { state, propose }, log: { leadership: () => ({ isLeader: true }) } } as unknown as Pick<
      RolloutsOptions,
      "replica" | "log"
    >),
    clock,
    logger: silentLogger,
    checkLocalHealth: async () => void Object.assign(problems, { one: "harmed", two: "harmed" }),
    proxiesOf: () =>
      Object.entries(problems).map(([proxy, problem]) => ({ proxy, state: "converged", error: "", problem })),
    renderErrorOf: () => "",
  });
  t.after(() => rollouts.close());

  rollouts.wake();
  await clock.advance(5_000);

  assert.deepEqual(returned, { one: "harmed", two: "harmed" });
});
