import assert from "node:assert/strict";
import { test } from "node:test";

import { exited, fenced, fromRdb } from "../../../../test/support/failover-plans.js";
import { aServer, aView, anAgent, someEvidence, withTerms } from "../../../../test/support/failover-views.js";
import { assess } from "./assessment.js";

const primary = aServer("a:1", { role: "primary" }, { agent: anAgent({ runId: "run" }) });
const linked = (addr, status = {}) => aServer(addr, { isLinkUp: true, ...status });

function outlook(servers, changes = {}) {
  const { wouldPromote, survivesLostHost } = assess(aView(servers, { ...withTerms(), ...changes }), "a:1");
  return [wouldPromote, survivesLostHost];
}

test("the checklist names the server that the plan would promote", () => {
  assert.deepEqual(outlook([primary, linked("b:1"), linked("c:1")]), ["b:1", true]);
  assert.deepEqual(outlook([primary, linked("b:1", { hasFailedWrites: true }), linked("c:1")]), [
    "c:1",
    true,
  ]);
  assert.deepEqual(outlook([primary, aServer("b:1", null), linked("c:1")]), ["c:1", true]);
  assert.deepEqual(outlook([primary, linked("b:1", { priority: 0 })]), [null, false]);
});

test("the checklist finds a lost host that the gate would not let a replica replace", () => {
  const replica = linked("b:1");
  const unguarded = { ...primary, agent: anAgent({ state: "unable", reportedMs: 0 }) };
  const evidence = someEvidence({ minReplicas: { count: 1, maxLagMs: 2_000 } });

  assert.deepEqual(outlook([primary, replica], withTerms({ promotable: [] })), ["b:1", false]);
  assert.deepEqual(outlook([unguarded, replica]), ["b:1", false]);
  assert.deepEqual(outlook([unguarded, replica], { evidence }), ["b:1", true]);
});

test("during a wait for data, the checklist names the server that is promoted at its end", () => {
  const evidence = someEvidence({ lastSeen: undefined });

  assert.deepEqual(outlook([exited(), fenced("b:1", fromRdb(500))], { evidence }), ["b:1", undefined]);
});
