import assert from "node:assert/strict";
import { test } from "node:test";

import { ScriptedState } from "../../test/support/scripted-state.js";
import { Decider } from "./decider.js";

const NODE = "db/127.0.0.1:1";
const clusterWith = (type: string, check: string): string =>
  `{db: {type: ${type}, nodes: ["127.0.0.1:1"], health_checks: [{${check}}]}}`;
const PLAIN = clusterWith("tcp", "type: http");
const REDIS = clusterWith("redis", "type: info");

test("a role that is committed after the removal of `roles` is cleared", () => {
  const script = new ScriptedState(clusterWith("tcp", "type: http, roles: {primary: /p, replica: /r}"));

  script.configure(PLAIN).decide(NODE, "healthy", { role: "primary" });

  assert.equal(roleAfterDeciding(script), null);
});

test("a role is cleared when its cluster stops being a Redis cluster, and not before", () => {
  const script = new ScriptedState(REDIS).decide(NODE, "healthy", { role: "primary" });

  assert.equal(roleAfterDeciding(script), "primary");
  assert.equal(roleAfterDeciding(script.configure(PLAIN)), null);
});

function roleAfterDeciding(script: ScriptedState) {
  const { state } = script;
  const context = { coordinatorId: "c1", state, members: () => ["c1"], localAgentOf: () => null };
  const decider = new Decider({ ...context, zoneOf: () => "", mayProbe: () => true }, 0);
  decider.onLeadership(true, 0);
  for (const nowMs of [0, 500]) {
    const { decision } = decider.tick({ nowMs, leaderNowMs: nowMs });
    if (decision !== null) script.apply({ type: "cut", transitions: decision });
  }
  return state.nodes.get(NODE)?.role;
}
