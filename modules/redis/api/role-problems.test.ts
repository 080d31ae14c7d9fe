import assert from "node:assert/strict";
import { test } from "node:test";

import { FENCE_ADDR } from "../../../common/redis/status.js";
import { SCRIPT_START_MS, ScriptedState } from "../../../test/support/scripted-state.js";
import { clusterConfig } from "../../../coordinator/state/state.js";
import type { ControlContext } from "../../../coordinator/api/context.js";
import { fenceProblems } from "./role-problems.js";

test("a fenced primary is a problem, whether its agent or a health check reports it, but a promoted one is not", () => {
  const script = new ScriptedState(
    "{cache: {type: redis, failover: auto, nodes: [p:1, r:1], health_checks: [{type: info}]}}",
  );
  const context = { replica: script, knowledge: { factsOf: () => ({ primary: FENCE_ADDR }) } };
  const problem = () =>
    fenceProblems(
      clusterConfig(script.state, "cache") ?? assert.fail(),
      context as unknown as ControlContext,
    )[0]?.message;
  const node = { cluster: "cache", addr: "p:1" };
  script.beginFailover("cache", null, "p:1").endFailover();

  const report = (id: string, outcome: "fenced" | "primary") =>
    script.apply({
      type: "noteFence",
      fence: { id, node, reason: "restarted", sinceMs: SCRIPT_START_MS, durationMs: 0, outcome },
    });

  report("e", "fenced");
  assert.notEqual(problem(), undefined);
  report("e", "primary");
  assert.equal(problem(), undefined, "its agent has reached the coordinators again");
  report("f", "fenced");
  assert.match(problem() ?? "", /^The primary p:1 is fenced and rejects writes: it restarted/);
  script.decide("cache/p:1", "down", { isConclusive: true });
  assert.equal(problem(), undefined, "it has exited");
  script.beginFailover("cache", null, "r:1").endFailover();
  assert.equal(problem(), undefined);
  script.decide("cache/r:1", "healthy", { role: "replica" });
  assert.equal(problem(), "The primary r:1 is fenced and rejects writes");
  // A degraded node keeps its role.
  script.decide("cache/r:1", "healthy", { role: "primary" }).decide("cache/r:1", "degraded");
  assert.equal(problem(), "The primary r:1 is fenced and rejects writes");
});
