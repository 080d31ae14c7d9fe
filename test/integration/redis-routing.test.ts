/** From check results to the nodes that get traffic in a `failover: auto` cluster, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";

import type { Facts, Observation } from "../../common/model/observation.js";
import { Decider } from "../../coordinator/decide/decider.js";
import { placeNodesByRole } from "../../coordinator/render/by-role.js";
import { masterGroups } from "../../coordinator/sentinel/master-groups.js";
import { runQuery } from "../../sentinel/queries.js";
import { PASSED, REFUSED, TIMED_OUT, aReport } from "../support/decision-fixtures.js";
import { ScriptedState } from "../support/scripted-state.js";

const [A, B, C] = ["a:1", "b:1", "c:1"] as const;
const OWN = "coordinator:c1";
const STEP_MS = 250;

function passing(role: string, runId: string, facts: Facts = {}): Observation {
  return { ...PASSED, facts: { role, run_id: runId, ...facts } };
}

function unlinked(runId: string): Observation {
  const facts = { role: "replica", run_id: runId, master_link_status: "down" };
  return { outcome: "degraded", reason: "staleReplica", detail: "fenced", latencyMs: 1, facts };
}

/** A healthy cluster whose primary is A. A node's agent and its run ID are named after its address. */
function scene({ settings = "failover: auto", check = "", hasAgents = true, level = 19 } = {}) {
  const yaml = `{cache: {type: redis, ${settings}, nodes: ["${A}", "${B}", "${C}"], health_checks: [{type: info, ${check}}]}}`;
  const script = new ScriptedState(yaml, level).beginFailover("cache", null, A).endFailover();
  const { state } = script;
  const results = new Map<
    string,
    { addr: string; observer: string; observation: Observation; count: number }
  >();
  const agents = new Set<string>(hasAgents ? [A, B, C] : []);
  let nowMs = 0;
  const start = (): Decider => {
    const context = {
      coordinatorId: "c1",
      state,
      members: () => ["c1"],
      zoneOf: () => "",
      mayProbe: () => true,
    };
    const started = new Decider(
      { ...context, localAgentOf: ({ addr }) => (agents.has(addr) ? addr : null) },
      nowMs,
    );
    for (const observer of [...agents, "p1", "p2"]) started.observerConnected(observer, "boot", nowMs);
    started.onLeadership(true, nowMs);
    return started;
  };
  let decider = start();
  const it = {
    script,
    node: (addr: string) => state.nodes.get(`cache/${addr}`) ?? assert.fail(addr),
    /** The observers repeat this result from now on. Null makes them silent. */
    see(addr: string, observation: Observation | null, observers = [addr, OWN]) {
      for (const observer of observers)
        if (observation === null) results.delete(addr + observer);
        else results.set(addr + observer, { addr, observer, observation, count: 0 });
      return it;
    },
    run(durationMs: number) {
      for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += STEP_MS) {
        for (const result of results.values()) {
          const { addr, observer, observation } = result;
          const consecutive = ++result.count;
          const streak = { check: "info", consecutive, refusals: observation === REFUSED ? consecutive : 0 };
          decider.onReports(
            observer,
            [aReport({ cluster: "cache", addr }, observation, nowMs, streak)],
            nowMs,
          );
        }
        const { decision } = decider.tick({ nowMs, leaderNowMs: nowMs });
        if (decision === null) continue;
        script.at(nowMs).apply({ type: "cut", transitions: decision });
        decider.onCommitted({ type: "cut", transitions: decision });
      }
      return it;
    },
    stopAgent(addr: string) {
      script.apply({ type: "agentLost", agentId: addr, bootId: "boot", cause: "", hasEnded: true });
      agents.delete(addr);
      decider.observerDisconnected(addr, nowMs);
      return it.see(addr, null, [addr]);
    },
    startAgent(id: string) {
      const agent = { id, bootId: "boot", host: id, zone: "", labels: {}, version: "", proxies: [] };
      script.apply({ type: "agentFound", agent: { ...agent, guards: [`cache/${id}`] } });
      agents.add(id);
      decider.observerConnected(id, "boot", nowMs);
      return it;
    },
    restartCoordinator() {
      decider = start();
      return it;
    },
    routed(role: "primary" | "replica"): string[] {
      const nodes = [...state.nodes.values()].map((node) => ({ ...node, place: node.rotation.place }));
      return placeNodesByRole(role, nodes, state, "cache").flatMap(({ addr, place }) =>
        place === "in" ? addr : [],
      );
    },
    sentinel(query: "get-master-addr-by-name" | "master" | "replicas"): string {
      const clusters = { all: masterGroups(state, [], new Map()), since: () => ({ stateMs: 0, roleMs: 0 }) };
      const view = { id: "c1", others: [], quorum: 1, usable: 1, clusters, nowMs };
      return JSON.stringify(runQuery(`sentinel|${query}`, ["cache"], view));
    },
  };
  for (const id of agents) it.startAgent(id);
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
