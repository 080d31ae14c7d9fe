import assert from "node:assert/strict";
import { test } from "node:test";

import { chosenAgents } from "./chosen-agents.js";

const agent = (id: string, labels: Record<string, string>, proxies = ["lb"]) => ({ id, labels, proxies });
const WEB = { name: "lb", agents: { role: "web", site: "north" } };

test("labels narrow who delivers a balancer, and never widen it", () => {
  const committed = [
    agent("b", { role: "web", site: "north", more: "1" }),
    agent("a", { role: "web", site: "north" }),
    agent("other-site", { role: "web", site: "south" }),
    agent("no-labels", {}),
    agent("undeclared", { role: "web", site: "north" }, ["another"]),
  ];

  assert.deepEqual(chosenAgents(WEB, [], committed), { ids: ["a", "b"], problem: "" });
  assert.deepEqual(chosenAgents({ name: "lb" }, [], committed).ids, ["a", "b", "no-labels", "other-site"]);
});

test("what a connected agent says counts before what is committed of it, and that before its last words", () => {
  const north = { role: "web", site: "north" };
  const committed = [agent("moved", {}), agent("left", north)];
  const sessions = [
    { ...agent("moved", north), isConnected: true },
    { ...agent("left", {}), isConnected: false },
    { ...agent("unknown-yet", north), isConnected: false },
  ];

  assert.deepEqual(chosenAgents(WEB, sessions, committed).ids, ["left", "moved", "unknown-yet"]);
});

test("when nobody takes a balancer, it says whether the name or the labels are the reason", () => {
  const problem = (...committed: ReturnType<typeof agent>[]) => chosenAgents(WEB, [], committed).problem;

  assert.match(problem(agent("a", WEB.agents, [])), /add "lb" to agent\.proxies on the proxy's host/);
  assert.match(
    problem(agent("a", {})),
    /agent\.proxies of 1 agent, but none has the labels {role: web, site: north}/,
  );
});
