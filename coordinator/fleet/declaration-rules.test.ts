import assert from "node:assert/strict";
import { test } from "node:test";
import { parseConfigText } from "../../common/config/load.js";
import type { AgentRecord, NodeRecord, StateView } from "../state/model.js";
import { obstacleTo } from "./declaration-rules.js";
import type { Declarer } from "./declaration-rules.js";

const A1: Declarer = { id: "web-1", isCertified: true };

function stateOf(
  yaml: string,
  declared: Readonly<Record<string, string>> = {},
  lost: readonly string[] = [],
) {
  const nodes = Object.entries(declared).map(([key, declaredBy]): [string, NodeRecord] => {
    const [cluster, addr] = key.split("/");
    return [key, { cluster, addr, source: "agent", declaredBy } as NodeRecord];
  });
  const agents = Object.values(declared).map((id): [string, AgentRecord] => [
    id,
    { id, state: lost.includes(id) ? "lost" : "connected" } as AgentRecord,
  ]);
  const { replicated } = parseConfigText(`clusters: {web: {type: http, ${yaml}}}`, "clusterduck.yaml", {});
  return {
    config: { value: replicated, revision: 1 },
    nodes: new Map(nodes),
    agents: new Map(agents),
    poolServers: new Map(),
  } as unknown as StateView;
}

const obstacleIn = (state: StateView, agent = A1, addr = "10.0.0.1:80") =>
  obstacleTo(state, agent, { cluster: "web", addr });

test("a cluster without nodes accepts declared nodes, and one that lists nodes does not", () => {
  assert.equal(obstacleIn(stateOf("")), null);
  assert.equal(obstacleIn(stateOf("nodes: ['10.0.0.9:80']")), "notAllowed");
  assert.equal(obstacleTo(stateOf(""), A1, { cluster: "shop", addr: "10.0.0.1:80" }), "noCluster");
});

test("a cluster that already has declared nodes accepts more", () => {
  assert.equal(obstacleIn(stateOf("nodes: ['10.0.0.9:80']", { "web/10.0.0.8:80": "web-8" })), null);
});

test("the agents setting allows agents by name or wildcard", () => {
  for (const [agents, obstacle] of [
    ["web-1", null],
    ["[db-1, web-*]", null],
    ["'*'", null],
    ["'*b*1'", null],
    ["[]", "notAllowed"],
    ["web", "notAllowed"],
    ["web-1*1", "notAllowed"],
    ["'*2*'", "notAllowed"],
  ] as const)
    assert.equal(obstacleIn(stateOf(`agents: ${agents}`)), obstacle, agents);
});

test("an agent without TLS is exempt from the agents setting", () => {
  assert.equal(obstacleIn(stateOf("agents: []"), { ...A1, isCertified: false }), null);
});

test("a node belongs to the agent that declared it first, until that agent is lost", () => {
  const declared = { "web/10.0.0.1:80": "web-8" };

  assert.equal(obstacleIn(stateOf("", declared)), "taken");
  assert.equal(obstacleIn(stateOf("", declared, ["web-8"])), null);
  assert.equal(obstacleIn(stateOf("", declared), { ...A1, id: "web-8" }), null);
});

test("an agent cannot add nodes to a cluster that its certificate does not cover", () => {
  const limited = { ...A1, clusters: ["shop"] };

  assert.equal(obstacleIn(stateOf(""), limited), "notCertified");
  assert.equal(obstacleIn(stateOf(""), { ...A1, clusters: ["shop", "web"] }), null);
});
