import assert from "node:assert/strict";
import { test } from "node:test";

import { BY_ROLLING_RESTART } from "../../../common/model/redis/failover.js";
import {
  ALL_WELL,
  DRAINED,
  RESTART_TIMEOUT_MS,
  ScriptedRestart,
  SUCCEEDED,
} from "../../../test/support/scripted-restart.js";
import { clusterAvailability, nodeAvailability } from "../availability/status.js";
import { MAX_FINISHED_RESTARTS } from "../bounds.js";
import { captureSnapshot, StateMachine } from "../machine.js";

const RAN = { drain: DRAINED, outcome: SUCCEEDED };

test("planned downtime is maintenance, and a node that does not return is an incident", () => {
  const triggers = 'triggers: [{on: [state], do: [{type: shell, commands: ["true"]}]}]';
  const script = new ScriptedRestart(`type: http, nodes: [a:1, b:1, c:1], ${triggers}`).start();
  const runs = script.state.runs.size;
  const effects = () => ({
    status: nodeAvailability(script.node("a:1")),
    incidents: script.state.incidents.size,
    runs: script.state.runs.size - runs,
    penalty: script.node("a:1").damping.penalty,
  });
  script.advance(RAN);

  script.decide("web/a:1", "down", { cause: "refused" });
  assert.deepEqual(effects(), { status: "maintenance", incidents: 0, runs: 0, penalty: 0 });

  assert.equal(script.after({ elapsedMs: RESTART_TIMEOUT_MS }), "stopped: failed pending pending");
  assert.equal(script.restart.problem, "a:1 failed: 1m after the command, it is down: refused");
  assert.deepEqual(effects(), { status: "down", incidents: 1, runs: 1, penalty: 0 });
  assert.equal(script.node("a:1").rotation.place, "out");
});

test("the restart's switchover is maintenance and opens no incident, unless the restart is paused meanwhile", () => {
  const script = new ScriptedRestart("type: redis, nodes: [a:1, b:1]");
  script.decide("web/a:1", "healthy", { role: "primary" }).decide("web/b:1", "healthy", { role: "replica" });
  script.replication = { primary: "a:1", inSync: ["b:1"], hasReplicas: true };
  script.start().advance(ALL_WELL);

  script.apply({ type: "beginFailover", cluster: "web", from: "a:1", to: "b:1" }, BY_ROLLING_RESTART);
  script.decide("web/a:1", "degraded", { role: "replica" });

  assert.equal(clusterAvailability(script.state, "web"), "maintenance");
  assert.equal(script.node("a:1").damping.penalty, 0);
  assert.equal(script.state.incidents.size, 0);
  assert.equal(script.control("pause").state.incidents.size, 1);
});

test("a step that a former leader repeats, or that has become unsafe, is rejected", () => {
  const script = new ScriptedRestart("type: http, nodes: [a:1, b:1]").start();
  script.advance();
  const { id, nodes } = script.restart;
  const run = {
    type: "stepRestart",
    id,
    at: 0,
    ifIndex: nodes[0]?.index ?? 0,
    step: { kind: "run", note: "" },
  } as const;

  assert.throws(() => script.decide("web/b:1", "down").apply(run), /outdated/);
  script.decide("web/b:1", "healthy").apply(run);
  assert.throws(() => script.apply(run), /outdated/);
});

test("a node that fails before its last step commits stays in the restart, and opens no incident", () => {
  const script = new ScriptedRestart().start();
  script.advance(RAN);
  const { id, nodes } = script.restart;
  const step = { kind: "finish", ifHealthy: true } as const;

  script.decide("web/a:1", "down");

  assert.throws(
    () => script.apply({ type: "stepRestart", id, at: 0, ifIndex: nodes[0]?.index ?? 0, step }),
    /outdated/,
  );
  assert.equal(script.state.incidents.size, 0);
  assert.equal(
    script.decide("web/a:1", "healthy").after({ hasFreshPasses: true }),
    "running: done draining pending",
  );
});

test("pause finishes the node in progress, and a cluster has one restart at a time", () => {
  const script = new ScriptedRestart();
  const { command } = script.prepare();
  script.apply(command).advance();

  assert.equal(script.control("pause").after(ALL_WELL), "paused: done pending pending");
  assert.throws(() => script.apply(command), /is paused/);
  assert.equal(script.control("resume").after(ALL_WELL), "completed: done done done");
  assert.throws(() => script.control("pause"), /no unfinished rolling restart/);
});

test("cancel returns a draining node, waits for a started command, and does not wait when repeated", () => {
  const script = new ScriptedRestart().start();
  script.advance();
  assert.equal(script.control("cancel").progress, "cancelled: pending pending pending");

  script.start().advance({ drain: DRAINED });
  assert.equal(script.control("cancel").progress, "cancelling: restarting pending pending");
  assert.equal(script.after(ALL_WELL), "cancelled: done pending pending");

  script.start().advance({ drain: DRAINED });
  assert.equal(script.control("cancel").control("cancel").progress, "cancelled: failed pending pending");
  assert.equal(script.node("a:1").overlay, null);
});

test("an operator's override outlasts the restart, and enabling a node does not end the restart's own", () => {
  const script = new ScriptedRestart().start();
  script.advance({ drain: DRAINED });

  assert.equal(script.override("web/a:1", null).node("a:1").rotation.place, "out");
  script.override("web/a:1", "disabled");
  assert.equal(script.after(ALL_WELL), "completed: done done done");
  assert.equal(script.node("a:1").overlay?.kind, "disabled");
});

test("a host drain and `disabled` in the configuration take over from the restart", () => {
  const script = new ScriptedRestart().start({ parallel: 2 });
  const agent = { id: "a2", bootId: "b", host: "h", zone: "", labels: {}, version: "1" };
  script.apply({ type: "agentFound", agent, proxies: [] }).advance();
  const nodes = [{ cluster: "web", addr: "a:1" }];

  script.apply({ type: "drainAgent", agentId: "a2", nodes, reason: "", untilMs: null, isForced: false });
  script.configure(
    "{web: {type: http, nodes: [a:1, {addr: b:1, disabled: true}, c:1], health_checks: [{type: tcp}]}}",
  );

  assert.equal(script.after(ALL_WELL), "running: skipped skipped pending");
  assert.equal(script.node("a:1").overlay?.host, "a2");
  assert.equal(script.node("b:1").overlay?.kind, "disabled");
});

test("removing the cluster cancels its restart", () => {
  const script = new ScriptedRestart().start();
  script.advance({ drain: DRAINED });

  assert.equal(script.configure("{}").restart.status, "cancelled");
});

for (const [order, between] of [
  ["before", {}],
  ["after", { "a:1": "one", "z:1": "one" }],
] as const)
  test(`the restart follows an instance whose old address disappears ${order} the new one appears`, () => {
    const script = new ScriptedRestart("type: http");
    const declare = (instances: Readonly<Record<string, string>>): void => {
      const nodes = Object.entries({ ...instances, "b:1": "two" }).map(([addr, instance]) => ({
        cluster: "web",
        addr,
        attributes: { instance },
      }));
      script.apply({ type: "declareNodes", agentId: "a1", nodes });
    };
    declare({ "a:1": "one" });
    script.decide(["web/a:1", "web/b:1"], "healthy").start().advance(RAN);

    declare(between);
    assert.equal(script.after(), "running: recovering pending");
    declare({ "z:1": "one" });
    script.decide("web/z:1", "healthy");

    assert.equal(script.node("z:1").rotation.place, "out");
    assert.equal(script.after(ALL_WELL), "completed: done done");
    assert.equal(script.restart.nodes[0]?.formerAddr, "a:1");
    assert.equal(script.node("z:1").rotation.place, "in");
  });

test("finished restarts are bounded, and a snapshot keeps the one in progress", async () => {
  const script = new ScriptedRestart();
  for (let count = 0; count < MAX_FINISHED_RESTARTS + 5; count++) script.start().control("cancel");
  script.start().advance({ drain: DRAINED });

  const restored = new StateMachine();
  await restored.load(captureSnapshot(script.state));

  assert.equal(script.state.restarts.size, MAX_FINISHED_RESTARTS + 1);
  assert.deepEqual(restored.view.restarts, script.state.restarts);
});

test("`state` triggers report what has changed when the restart releases a node", () => {
  const triggers = 'triggers: [{on: [state], do: [{type: shell, commands: ["true"]}]}]';
  const script = new ScriptedRestart(`type: http, nodes: [a:1, b:1, c:1], ${triggers}`);
  const firedBy = (act: () => unknown): number => {
    const before = script.state.runs.size;
    act();
    return script.state.runs.size - before;
  };
  script.decide("web/a:1", "down").start().advance(RAN);

  const stillDown = firedBy(() => script.advance({ elapsedMs: RESTART_TIMEOUT_MS }));
  script.control("resume").advance(RAN);
  const repaired = firedBy(() => script.decide("web/a:1", "healthy").advance({ hasFreshPasses: true }));
  const crashedWhileDraining = firedBy(() => script.decide("web/b:1", "down").control("cancel"));

  assert.deepEqual([stillDown, repaired, crashedWhileDraining], [0, 1, 1]);
});

function declareInstances(script: ScriptedRestart, instances: Readonly<Record<string, string>>): void {
  const nodes = Object.entries(instances).map(([addr, instance]) => ({
    cluster: "web",
    addr,
    attributes: { instance, spare: instance === "spare" },
  }));
  script.apply({ type: "declareNodes", agentId: "a1", nodes });
}

test("an instance that takes the address of a restarting node does not inherit its override", () => {
  const script = new ScriptedRestart("type: http");
  declareInstances(script, { "a:1": "one", "b:1": "two" });
  script.decide(["web/a:1", "web/b:1"], "healthy").start().advance(RAN);

  declareInstances(script, { "a:1": "two", "b:1": "one" });

  assert.equal(script.node("a:1").overlay, null);
  assert.equal(script.node("b:1").overlay?.kind, "maintenance");
});

test("a spare that returns at another address is not activated before it has recovered", () => {
  const script = new ScriptedRestart("type: http, min_active_nodes: 1");
  declareInstances(script, { "a:1": "spare", "b:1": "two", "c:1": "three" });
  script.decide(["web/a:1", "web/b:1", "web/c:1"], "healthy").start().advance(RAN);

  declareInstances(script, { "z:1": "spare", "b:1": "two", "c:1": "three" });
  script.decide(["web/b:1", "web/c:1"], "down").decide("web/z:1", "healthy");

  assert.equal(script.node("z:1").rotation.place, "out");
});

test("a restart continues after a short outage, and stops after a long one or a restored backup", () => {
  const script = new ScriptedRestart().start();
  script.advance({ drain: DRAINED });

  assert.equal(script.at(60_000).gapSince(0).progress, "running: restarting pending pending");
  assert.equal(script.at(3_660_000).gapSince(60_000).progress, "stopped: failed pending pending");
  assert.match(script.restart.problem, /no leader for 1h/);
  assert.equal(script.node("a:1").overlay, null);
});
