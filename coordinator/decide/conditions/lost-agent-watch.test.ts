import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { lostAgentsText } from "../../../common/display/lost-agents-text.js";
import { IncidentTier } from "../../../test/support/incident-tier.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import { LostAgentWatch } from "./lost-agent-watch.js";

const YAML = `notifications:
  chat: {via: slack, url_file: /chat}
  late: {via: slack, url_file: /late, escalate_after: 1m}
  quiet: {via: slack, url_file: /quiet, lost_agents: false}
clusters: {db: {type: tcp, nodes: ['127.0.0.1:1']}, web: {type: tcp, nodes: ['127.0.0.1:1']}}`;

test("a loss and the return are each reported once, also across clusters, leader changes and flapping", () => {
  const { lose, find, pass, watch } = setUp();

  lose("a");
  assert.deepEqual(pass(15), ["Agent a is disconnected"]);
  watch.reset();
  find("a");
  assert.deepEqual(pass(10), []);
  lose("a");
  assert.deepEqual(pass(100), []);
  find("a");
  assert.deepEqual(pass(100), ["Agent a is connected again"]);
});

test("a short restart, and a slow connection to a new leader, are not reported", () => {
  const { lose, find, pass, watch } = setUp();

  lose("a");
  assert.deepEqual(pass(9), []);
  watch.reset();
  assert.deepEqual(pass(19), []);
  find("a");
  assert.deepEqual(pass(100), []);
});

test("a host is reported only after its maintenance, and removing its agent resolves the alert", () => {
  const { tier, lose, pass } = setUp();
  lose("a");

  tier.propose({ type: "drainAgent", agentId: "a", nodes: [], reason: "", untilMs: null, isForced: false });
  assert.deepEqual(pass(100), []);
  tier.propose({ type: "undrainAgent", agentId: "a" });
  assert.deepEqual(pass(9), []);
  assert.deepEqual(pass(9), ["Agent a is disconnected"]);
  tier.propose({ type: "removeAgent", agentId: "a" });
  assert.deepEqual(pass(1), ["Agent a is removed or in maintenance"]);
});

test("many agents share one message, and one that stays lost hides no later loss", () => {
  const { lose, find, pass } = setUp();
  const ids = Array.from({ length: 200 }, (_, at) => `a${at}`);
  const inWaves = (act: (id: string) => void, list: readonly string[]): string[] => [
    ...list.flatMap((id, at) => {
      act(id);
      return pass(at % 25 === 0 ? 1 : 0);
    }),
    ...pass(100),
  ];

  assert.deepEqual(inWaves(lose, ids), ["200 agents are disconnected"]);
  assert.deepEqual(inWaves(find, ids.slice(1)), [
    "199 agents are connected again. Agent a0 is still disconnected",
  ]);
  assert.deepEqual(inWaves(lose, ["a1"]), ["Agent a1 is disconnected"]);
});

test("agents that are lost one after another cause at most one message a minute", () => {
  const { lose, pass } = setUp();

  const titles = Array.from({ length: 36 }).flatMap((_, at) => {
    lose(`a${at}`);
    return pass(5);
  });

  assert.equal(titles.length, 3);
});

test("nothing is recorded while a coordinator is older", () => {
  const { tier, lose, pass } = setUp(19);

  lose("a");

  assert.deepEqual([pass(100), tier.machine.view.conditions.size], [[], 0]);
});

function setUp(level = FEATURE_LEVEL) {
  const tier = new IncidentTier(
    level,
    ...Object.values(parseConfigText(YAML, "/duck.yaml", {}).replicated.clusters),
  );
  const watch = new LostAgentWatch();
  const find = (id: string): void => {
    const agent = { id, bootId: "b", host: id, zone: "", labels: {}, version: "", proxies: [] };
    tier.propose({ type: "agentFound", agent });
  };
  const lose = (agentId: string): void => {
    find(agentId);
    tier.propose({ type: "agentLost", agentId, bootId: "b", cause: "" });
  };
  /** Returns the titles of the messages that were sent meanwhile. */
  const pass = (seconds: number): string[] => {
    const { index } = tier.machine.view;
    for (let second = 0; second < seconds; second++) {
      for (const command of watch.changes(tier.machine.view, tier.atMs)) tier.propose(command);
      tier.pass(1_000);
    }
    return [...tier.machine.view.runs.values()].flatMap(({ event }) =>
      event.index > index && event.agents !== undefined ? lostAgentsText(event.agents).title : [],
    );
  };
  pass(30);
  return { tier, watch, find, lose, pass };
}
