import assert from "node:assert/strict";
import { test } from "node:test";

import {
  ALL_WELL,
  DRAINED,
  RESTART_TIMEOUT_MS,
  ScriptedRestart,
  SUCCEEDED,
} from "../../test/support/scripted-restart.js";

const RAN = { drain: DRAINED, outcome: SUCCEEDED };

test("a node is drained, restarted and checked again before the next one begins", () => {
  const script = new ScriptedRestart().start();

  assert.equal(script.after(), "running: draining pending pending");
  assert.equal(script.node("a:1").rotation.place, "draining");
  assert.equal(script.after({ drain: DRAINED }), "running: restarting pending pending");
  assert.equal(script.node("a:1").rotation.place, "out");
  // The committed state is still healthy, which proves nothing about the new process.
  assert.equal(script.after(RAN), "running: recovering pending pending");
  assert.equal(script.after({ hasFreshPasses: true }), "running: done draining pending");
  assert.equal(script.node("a:1").rotation.place, "in");
  assert.equal(script.after(ALL_WELL), "completed: done done done");
});

test("open or uncounted connections delay the command until the drain timeout", () => {
  for (const [drain, note] of [
    [{ ...DRAINED, connections: 2 }, "2 connections open after 30s"],
    [{ ...DRAINED, isCounted: false }, ""],
  ] as const) {
    const script = new ScriptedRestart().start();

    assert.equal(
      script.after({ drain: { ...drain, confirmedMs: 29_999 } }),
      "running: draining pending pending",
    );
    assert.equal(
      script.after({ drain: { ...drain, confirmedMs: 30_000 } }),
      "running: restarting pending pending",
    );
    assert.equal(script.restart.nodes[0]?.note, note);
  }
});

test("a proxy that does not confirm the drain stops the restart before the command", () => {
  const script = new ScriptedRestart().start();
  const drain = { ...DRAINED, unconfirmed: ["lb1"], confirmedMs: Infinity };

  assert.equal(script.after({ drain }), "running: draining pending pending");
  assert.equal(
    script.after({ drain: { ...drain, unconfirmedMs: RESTART_TIMEOUT_MS } }),
    "stopped: pending pending pending",
  );
  assert.equal(script.restart.problem, "a:1 cannot be restarted: lb1 may still send requests to it");
  assert.equal(script.node("a:1").overlay, null);
});

test("parallel restarts leave min_active_nodes and the last node in rotation, and activate no spare", () => {
  const nodes = "nodes: [a:1, b:1, c:1, {addr: d:1, spare: true}]";
  const guarded = new ScriptedRestart(`type: http, min_active_nodes: 2, ${nodes}`).start({ parallel: 9 });
  const unguarded = new ScriptedRestart().start({ parallel: 9 });

  assert.equal(guarded.after(), "running: draining pending pending pending");
  assert.equal(unguarded.after(), "running: draining draining pending");
  assert.equal(guarded.after(ALL_WELL), "completed: done done done done");
  assert.equal(guarded.node("d:1").overlay?.kind, "spare");
});

test("a draining node returns to rotation when it is needed, and the failed node goes first", () => {
  const script = new ScriptedRestart("type: http, min_active_nodes: 2, nodes: [a:1, b:1, c:1]").start();
  script.advance();

  script.decide("web/c:1", "down");

  assert.equal(script.after({ drain: DRAINED }), "running: pending pending restarting");
  assert.equal(script.node("a:1").rotation.place, "in");
});

test("a restarted node that fails again blocks the restart, and then stops it", () => {
  const script = new ScriptedRestart().start();
  script.advance(RAN);
  script.control("pause").advance({ hasFreshPasses: true });

  script.decide("web/a:1", "down").control("resume");

  assert.equal(script.after(), "running: done pending pending");
  assert.equal(script.after({ idleMs: RESTART_TIMEOUT_MS }), "stopped: done pending pending");
  assert.match(script.restart.problem, /a:1 was restarted and is down/);
});

test("a failed command keeps its node out until the checks know its state, and resume retries it", () => {
  const script = new ScriptedRestart().start({ parallel: 2 });
  script.advance({ drain: DRAINED });
  const outcome = { error: "Command 1 exited with code 3", outputTail: "no such image" };

  assert.equal(script.after({ outcome }), "running: recovering recovering pending");
  assert.equal(script.after({ hasFreshPasses: true }), "stopped: failed failed pending");
  assert.equal(script.restart.problem, "a:1 failed: Command 1 exited with code 3");
  assert.deepEqual(script.restart.nodes[0]?.outcome, outcome);
  assert.equal(script.control("resume").after(ALL_WELL), "completed: done done done");
});

test("an agent that disconnects delays a drain, and fails a command after the health timeout", () => {
  const script = new ScriptedRestart().start();
  script.advance();

  assert.equal(script.after({ drain: DRAINED, agentProblem: "gone" }), "running: pending pending pending");
  script.advance({ drain: DRAINED });
  assert.equal(script.after({ agentAbsentMs: 1 }), "running: restarting pending pending");
  assert.equal(script.after({ agentAbsentMs: RESTART_TIMEOUT_MS }), "stopped: failed pending pending");
});

test("overridden and removed nodes are skipped, and added ones are left alone", () => {
  const script = new ScriptedRestart("type: http, nodes: [a:1, b:1, c:1, d:1]").start();
  script.advance();

  script.override("web/a:1", "disabled");
  script.apply({ type: "removeNode", node: { cluster: "web", addr: "b:1" }, reason: "" });
  script.apply({
    type: "addNode",
    node: { cluster: "web", addr: "e:1" },
    attributes: {},
    isIdempotent: false,
  });

  assert.equal(script.after(ALL_WELL), "completed: skipped skipped done done");
  assert.equal(script.node("a:1").overlay?.kind, "disabled");
});

function redis(failover: string): ScriptedRestart {
  const script = new ScriptedRestart(`type: redis, failover: ${failover}, nodes: [a:1, b:1, c:1]`);
  script.decide("web/a:1", "healthy", { role: "primary" });
  script.decide(["web/b:1", "web/c:1"], "healthy", { role: "replica" });
  script.replication = { primary: "a:1", inSync: ["b:1", "c:1"], hasReplicas: true };
  return script.start();
}

function promote(script: ScriptedRestart, to: string, inSync: readonly string[]): void {
  script
    .decide(`web/${to}`, "healthy", { role: "primary" })
    .decide("web/a:1", "healthy", { role: "replica" });
  script.replication = { primary: to, inSync, hasReplicas: true };
}

test("Redis replicas go first, each in sync before the next, and the primary after a switchover", () => {
  const script = redis("manual");
  script.replication = { primary: "a:1", inSync: ["c:1"], hasReplicas: true };

  assert.equal(script.after(ALL_WELL), "running: recovering pending pending");
  script.replication = { primary: "a:1", inSync: ["b:1", "c:1"], hasReplicas: true };
  assert.deepEqual(script.advance(ALL_WELL), { kind: "switchOver", at: 2 });
  assert.deepEqual(script.advance({ switchoverProblem: "lags" }), {
    kind: "wait",
    reasons: new Map([[2, "lags"]]),
  });
  promote(script, "b:1", ["a:1", "c:1"]);
  assert.equal(script.after(ALL_WELL), "completed: done done done");
});

test("a draining replica that a failover promotes returns to rotation and goes last", () => {
  const script = redis("manual");
  script.advance();

  script.replication = { primary: null, inSync: [], hasReplicas: true };
  assert.equal(script.after(ALL_WELL), "running: pending pending pending");
  promote(script, "b:1", ["a:1", "c:1"]);

  assert.deepEqual(script.advance(ALL_WELL), { kind: "switchOver", at: 0 });
  assert.equal(script.progress, "running: pending done done");
});

test("with failover: off, the restart stops at the primary until another tool has moved it", () => {
  const script = redis("off");

  assert.equal(script.after(ALL_WELL), "stopped: done done pending");
  promote(script, "b:1", ["a:1", "c:1"]);
  assert.equal(script.control("resume").after(ALL_WELL), "completed: done done done");
});

test("a draining node whose state is unknown returns to rotation when the last other node fails", () => {
  const script = new ScriptedRestart("type: http, nodes: [a:1, b:1]").start();
  script.advance();

  script.decide("web/a:1", "unknown").decide("web/b:1", "down");

  assert.equal(script.after({ drain: DRAINED }), "running: pending restarting");
  assert.equal(script.node("a:1").rotation.place, "in");
});

test("a primary is not restarted without a switchover if its replica was unknown at the start", () => {
  const script = new ScriptedRestart("type: redis, nodes: [a:1, b:1]");
  script.decide("web/a:1", "healthy", { role: "primary" }).decide("web/b:1", "down");
  script.start().advance(RAN);

  script.decide("web/b:1", "healthy", { role: "replica" });

  assert.equal(script.after({ ...ALL_WELL, idleMs: RESTART_TIMEOUT_MS }), "stopped: done pending");
  assert.match(script.restart.problem, /a replica has appeared/);
});

test("a node with weight 0 cannot take the traffic of the node that restarts", () => {
  const nginx = "balancers: [{type: nginx, mode: file, path: /a, reload: none, bind: 80}],";
  for (const [keys, attribute, phase] of [
    ["", "weight: 0", "pending"],
    [nginx, "down: true", "pending"],
    ["", "down: true", "done"],
  ] as const) {
    const script = new ScriptedRestart(
      `type: http, ${keys} nodes: [{addr: a:1, ${attribute}}, b:1, c:1]`,
    ).start();

    script.override("web/c:1", "disabled");

    assert.match(script.after(ALL_WELL), new RegExp(`: done ${phase} `), keys + attribute);
  }
});
