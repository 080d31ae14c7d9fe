/** From check results to the nodes that get traffic in a `failover: auto` cluster, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { Facts, Observation } from "../../common/model/observation.js";
import { PASSED, REFUSED, TIMED_OUT } from "../support/decision-fixtures.js";
import { A, B, C, OWN, routingScene } from "../support/routing-scene.js";

function passing(role: string, runId: string, facts: Facts = {}): Observation {
  return { ...PASSED, facts: { role, run_id: runId, ...facts } };
}

function unlinked(runId: string): Observation {
  const facts = { role: "replica", run_id: runId, master_link_status: "down" };
  return { outcome: "degraded", reason: "staleReplica", detail: "fenced", latencyMs: 1, facts };
}

/** A healthy cluster whose primary is A. */
function scene(options: Parameters<typeof routingScene>[0] = {}) {
  const it = routingScene({ level: 19, ...options });
  for (const addr of [A, B, C]) it.see(addr, passing(addr === A ? "primary" : "replica", addr));
  return it.run(10_000);
}

test("refusals on other hosts prove no exit of a node that has or had an agent", () => {
  const outcome = (it: ReturnType<typeof scene>) => {
    const { state, isConclusive } = it.see(A, null).see(A, REFUSED, [OWN, "p1", "p2"]).run(20_000).node(A);
    return [state, isConclusive];
  };

  assert.deepEqual(outcome(scene()), ["down", false]);
  assert.deepEqual(outcome(scene().stopAgent(A).restartCoordinator()), ["down", false]);
  assert.deepEqual(outcome(scene({ hasAgents: false })), ["down", true]);
  assert.deepEqual(outcome(scene({ settings: "failover: manual" })), ["down", true]);
});

test("late reports from before a promotion do not take the new primary from its clients, but later ones do", () => {
  const it = scene().see(A, REFUSED).see(B, null).run(1_000).failOver(B, "begin").failOver(B, "end");

  for (const count of [100, 101, 102, 103]) it.seeLate(B, unlinked(B), 700, count);
  assert.deepEqual(it.run(1_000).routed("primary"), [B]);

  assert.deepEqual(it.see(B, unlinked(B)).run(2_000).routed("primary"), []);
});

test("a settled node is judged again as soon as its reports have news, or stop", () => {
  assert.equal(scene().see(B, passing("primary", B)).run(1_000).node(B).role, "primary");
  assert.equal(scene().see(B, null).run(25_000).node(B).state, "unknown");
});

test("a primary that refuses connections on its own host leaves rotation immediately", () => {
  const it = scene().see(A, REFUSED).run(1_000);

  assert.equal(it.node(A).isConclusive, true);
  assert.deepEqual(it.routed("primary"), []);
});

for (const [policy, pauseMs] of [
  ["{}", 3_500],
  ["{down_after: 30s}", 28_000],
] as const)
  for (const local of [TIMED_OUT, null])
    test(`a primary keeps its traffic for ${pauseMs} ms while its ${local ? "process" : "host"} is silent`, () => {
      const it = scene({ settings: `failover: auto, failover_policy: ${policy}` });
      const { rotation } = it.node(A);

      it.see(A, local, [A]).see(A, TIMED_OUT, [OWN, "p1"]).run(pauseMs);

      assert.equal(it.node(A).state, "degraded");
      assert.deepEqual(it.node(A).rotation, rotation);
      assert.deepEqual(it.routed("primary"), [A]);
      assert.doesNotMatch(it.sentinel("master"), /s_down/);
      assert.equal(it.run(3_000).node(A).state, "down");
      assert.deepEqual(it.routed("primary"), []);
    });

test("a primary that only the coordinators cannot reach never leaves rotation", () => {
  const it = scene();
  const { rotation } = it.node(A);

  it.see(A, TIMED_OUT, [OWN]).run(60_000).restartCoordinator().run(10_000);
  it.see(A, passing("primary", A), ["p1"]).stopAgent(A).run(60_000);
  it.see(A, passing("primary", A), [OWN]).run(2_000);

  assert.deepEqual([it.node(A).state, it.node(A).rotation], ["healthy", rotation]);
});

test("a silent primary leaves rotation with the entry that replaces it", () => {
  const it = scene().see(A, TIMED_OUT).run(2_000);

  it.script.beginFailover("cache", null, B).endFailover();

  assert.equal(it.node(A).rotation.place, "out");
  assert.deepEqual(it.routed("primary"), [B]);
});

test("there is no patience with replicas, fenced primaries, manual failover or older coordinators", () => {
  assert.equal(scene().see(B, TIMED_OUT).run(2_000).node(B).state, "down");
  assert.equal(
    scene().see(A, TIMED_OUT).run(2_000).see(A, unlinked(A)).run(1_000).node(A).rotation.place,
    "out",
  );
  for (const options of [{ settings: "failover: manual" }, { level: 18 }]) {
    const { state, runId } = scene(options).see(A, TIMED_OUT).run(2_000).node(A);
    assert.deepEqual([state, runId], ["down", undefined]);
  }
});

test("other Redis processes at reused addresses get no traffic, despite panic mode and a restart", () => {
  const it = scene();
  for (const addr of [A, B, C]) it.stopAgent(addr);
  assert.deepEqual(it.restartCoordinator().run(20_000).routed("replica"), [A, B, C]);

  for (const addr of [A, B, C]) it.see(addr, passing(addr === A ? "primary" : "replica", "other"), [OWN]);

  const withoutRunId = () => it.see(B, { ...PASSED, facts: { role: "replica" } }, [OWN]).run(30_000);
  for (const step of [() => it.run(750), () => it.restartCoordinator().run(20_000), withoutRunId]) {
    step();
    assert.deepEqual([...it.routed("primary"), ...it.routed("replica")], []);
    assert.deepEqual([it.node(A).state, it.node(A).isConclusive], ["down", false]);
    assert.deepEqual([it.sentinel("get-master-addr-by-name"), it.sentinel("replicas")], ["null", "[]"]);
  }
});

test("a node keeps its identity when its agent falls silent without disconnecting", () => {
  const it = scene().see(B, null).run(20_000).see(B, passing("replica", "other"), [OWN]).run(1_000);

  assert.equal(it.node(B).symptom, "foreign");
});

test("a new process gets traffic once its agent reports it, or the agent is removed", () => {
  const it = scene();
  for (const addr of [B, C]) it.stopAgent(addr).see(addr, passing("replica", "new"), [OWN]);
  assert.deepEqual(it.run(2_000).routed("replica"), [A]);

  it.startAgent(B).see(B, passing("replica", "new"));
  it.script.apply({ type: "removeAgent", agentId: C });

  assert.deepEqual(it.run(2_000).routed("replica"), [A, B, C]);
});

test("a replica that restarts without its agent serves once it replicates from the cluster's primary", () => {
  const it = scene();
  const [id = ""] = it.script.state.failovers.keys();
  const replication = {
    runId: A,
    term: 1,
    history: [{ id: "ours", endOffset: null }],
    keys: 1,
    replicas: {},
  };
  it.script.apply({ type: "noteFailover", id, steps: [], replication });

  for (const [addr, source] of [
    [A, "ours"],
    [B, "ours"],
    [C, "theirs"],
  ] as const)
    it.stopAgent(addr).see(
      addr,
      passing("replica", "new", { master_link_status: "up", master_replid: source }),
      [OWN],
    );

  assert.deepEqual(it.run(2_000).routed("replica"), [B]);
});

test("a restart is no foreign process, whichever observer sees it first", () => {
  for (const first of [B, OWN]) {
    const it = scene();
    const before = it.node(B);

    it.see(B, null)
      .see(B, passing("replica", "new"), [first])
      .run(1_000)
      .see(B, passing("replica", "new"))
      .run(2_000);

    assert.deepEqual(it.node(B), { ...before, runId: "new" });
  }
});

test("a node is down if its IP address leads other hosts to another process, but not for an outdated DNS record", () => {
  const seenAt = (ip: string) =>
    scene()
      .see(B, passing("replica", B, { ip: "10.0.0.2" }), [B])
      .see(B, passing("replica", "other", { ip }), [OWN])
      .run(3_000)
      .node(B);

  assert.equal(seenAt("10.0.0.2").symptom, "foreign");
  assert.deepEqual([seenAt("10.0.0.9").state, seenAt("10.0.0.9").ip], ["healthy", "10.0.0.2"]);
});

test("detached replicas serve reads only while no other node can", () => {
  const detach = (check: string) => {
    const it = scene({ check });
    for (const addr of [B, C]) it.see(addr, passing("replica", addr, { standby: "it is a replica" }));
    return it.run(2_000).see(B, unlinked(B)).see(C, unlinked(C)).run(2_000);
  };
  const it = detach("");
  assert.deepEqual(it.routed("replica"), [A]);

  assert.deepEqual(it.see(A, TIMED_OUT).run(10_000).routed("replica"), [B, C]);
  assert.deepEqual(it.routed("primary"), []);
  assert.deepEqual(it.see(C, unlinked("restarted")).run(2_000).routed("replica"), [B]);
  it.script.override(`cache/${B}`, "maintenance");
  assert.deepEqual(it.routed("replica"), []);
  assert.deepEqual(detach("max_lag: 20s").see(A, TIMED_OUT).run(10_000).routed("replica"), []);
});
