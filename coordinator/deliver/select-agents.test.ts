import assert from "node:assert/strict";
import { test } from "node:test";

import { selectAgents } from "./select-agents.js";

const agent = (id: string, labels: Record<string, string>, proxies = ["lb"]) => ({ id, labels, proxies });
const WEB = { name: "lb", agents: { role: "web", site: "north" } };

test("labels narrow the selection of agents and never widen it", () => {
  const committed = [
    agent("b", { role: "web", site: "north", more: "1" }),
    agent("a", { role: "web", site: "north" }),
    agent("other-site", { role: "web", site: "south" }),
    agent("no-labels", {}),
    agent("undeclared", { role: "web", site: "north" }, ["another"]),
  ];

  assert.deepEqual(selectAgents(WEB, [], committed), { ids: ["a", "b"], problem: "" });
  assert.deepEqual(selectAgents({ name: "lb" }, [], committed).ids, ["a", "b", "no-labels", "other-site"]);
});

test("a live session overrides the committed record, which overrides a closed session", () => {
  const north = { role: "web", site: "north" };
  const committed = [agent("moved", {}), agent("left", north)];
  const sessions = [
    { ...agent("moved", north), isConnected: true },
    { ...agent("left", {}), isConnected: false },
    { ...agent("unknown-yet", north), isConnected: false },
  ];

  assert.deepEqual(selectAgents(WEB, sessions, committed).ids, ["left", "moved", "unknown-yet"]);
});

test("the error for an empty selection says whether the name or the labels did not match", () => {
  const problem = (...committed: ReturnType<typeof agent>[]) => selectAgents(WEB, [], committed).problem;

  assert.match(problem(agent("a", WEB.agents, [])), /add "lb" to agent\.proxies on the proxy's host/);
  assert.match(
    problem(agent("a", {})),
    /agent\.proxies of 1 agent, but none has the labels {role: web, site: north}/,
  );
});
