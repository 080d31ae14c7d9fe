import assert from "node:assert/strict";
import { test } from "node:test";

import { RESTART_AGENT, ScriptedRestart } from "../../test/support/scripted-restart.js";

test("the plan lists nodes that are down first, and those with an override last", () => {
  const script = new ScriptedRestart("type: http, nodes: [a:1, b:1, c:1]");
  script.override("web/a:1", "maintenance").decide("web/c:1", "down");

  const { command, remarks } = script.prepare();

  assert.deepEqual(
    command.nodes.map(({ addr }, at) => `${addr} ${remarks.get(at)}`),
    ["c:1 goes first because it is down", "b:1 ", "a:1 will be skipped: it has an override (maintenance)"],
  );
});

test("a restart is refused unless every node's agent can run the command", () => {
  const script = new ScriptedRestart();

  for (const [change, message] of [
    [{ isConnected: false }, /a:1: agent "a1" is disconnected/],
    [{ commands: ["other"] }, /agent "a1" has no command "deploy"/],
    [{ serverCommands: ["deploy"] }, /starts pool servers/],
    [{ clusters: ["shop"] }, /does not cover the cluster/],
    [{ version: "1.0.0-alpha.17" }, /must be upgraded/],
  ] as const)
    assert.throws(
      () => script.prepare({}, { sessions: new Map([["a1", { ...RESTART_AGENT, ...change }]]) }),
      message,
    );
  assert.throws(() => script.prepare({}, { agentOf: () => "" }), /a:1: it has no local agent/);
});

test("a restart that could not finish without an outage is refused", () => {
  const prepare = (keys: string) => () => new ScriptedRestart(keys).prepare();
  const alone = new ScriptedRestart("type: redis, nodes: [a:1]");
  alone.replication = { primary: "a:1", inSync: [], hasReplicas: false };
  const pair = new ScriptedRestart("type: redis, nodes: [a:1, b:1]");
  pair.replication = { primary: null, inSync: [], hasReplicas: true };

  assert.throws(prepare("type: http"), /it has no nodes/);
  assert.throws(prepare("type: http, nodes: [a:1]"), /its only node in service would be down/);
  assert.throws(prepare("type: http, min_active_nodes: 2, nodes: [a:1, b:1]"), /min_active_nodes is 2/);
  assert.throws(prepare("type: http, nodes: [{addr: a:1, weight: 0}, b:1]"), /only b:1 gets traffic/);
  assert.throws(() => alone.prepare(), /no replica to switch over to/);
  assert.throws(() => pair.prepare(), /no working primary/);
  assert.throws(() => pair.prepare({ parallel: 2 }), /each replica must be in sync/);
  assert.throws(() => new ScriptedRestart().prepare({ healthTimeoutMs: 1 }), /its checks need/);
  assert.throws(() => new ScriptedRestart().start().prepare(), /with command "deploy" is running/);
});
