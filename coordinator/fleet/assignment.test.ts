import assert from "node:assert/strict";
import { test } from "node:test";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import { seededRandom } from "../../test/support/seeded-random.js";
import { aRecord } from "../../test/support/decision-fixtures.js";
import { ManualState, TCP_CHECK } from "../../test/support/fleet-harness.js";
import type { AgentRecord } from "../state/model.js";
import type { MemberRecord } from "../state/tier/model.js";
import { AssignmentPlan, diffAssignments } from "./assignment.js";
import type { PlannedAgent } from "./assignment.js";

function plannedAgent(id: string, more: Partial<PlannedAgent> = {}): PlannedAgent {
  return {
    id,
    host: `${id}.example`,
    addresses: [],
    networkIdentity: `net-${id}`,
    unverified: [],
    isCertified: true,
    isConnected: true,
    ...more,
  };
}

/** Builds a plan and returns all its results. */
function summarizePlan({ state }: Pick<ManualState, "state">, agents: readonly PlannedAgent[]) {
  const assignmentPlan = new AssignmentPlan({ state }, "net-here");
  for (const agent of agents) assignmentPlan.setAgent(agent.id, agent);
  const nodes = [...state.nodes];
  return {
    localAgents: new Map(
      nodes
        .map(([key, node]) => [key, assignmentPlan.localAgentOf(node)] as const)
        .filter(([, id]) => id !== null),
    ),
    networks: new Map(
      nodes
        .map(([key, node]) => [key, assignmentPlan.networkOf(node)] as const)
        .filter(([, home]) => home !== undefined),
    ),
    work: new Map(
      agents
        .map(({ id }) => [id, assignmentPlan.assignmentOf(id)] as const)
        .filter(([, { size }]) => size > 0),
    ),
  };
}

const ref = (addr: string): NodeRef => ({ cluster: "web", addr });

test("an agent is local to the nodes that it declared and to those on its addresses or host name", () => {
  const state = new ManualState();
  state.add(["10.0.0.1:80", "10.0.0.2:80", "[2001:db8::1]:80", "A2.example:80", "10.0.0.3:80"]);
  state.add(["10.0.0.9:80"], "a1");

  const { localAgents, work } = summarizePlan(state, [
    plannedAgent("a1", { addresses: ["10.0.0.1", "2001:0db8:0:0:0:0:0:1"] }),
    plannedAgent("a2", { host: "a2.Example", addresses: ["10.0.0.2", "10.0.0.9"] }),
  ]);

  assert.deepEqual(Object.fromEntries(localAgents), {
    "web/10.0.0.1:80": "a1",
    "web/10.0.0.2:80": "a2",
    "web/[2001:db8::1]:80": "a1",
    "web/A2.example:80": "a2",
    "web/10.0.0.9:80": "a1",
  });
  assert.deepEqual([...(work.get("a2")?.keys() ?? [])], ["web/10.0.0.2:80", "web/A2.example:80"]);
});

test("loopback and unix addresses belong to the agent in the coordinator's own network, whatever others claim", () => {
  const state = new ManualState();
  state.add(["127.0.0.1:80", "localhost:81", "[::1]:82", "unix:/run/x.sock"]);
  const elsewhere = plannedAgent("a1", { addresses: ["127.0.0.1", "::1"] });

  const alone = summarizePlan(state, [elsewhere]);
  const together = summarizePlan(state, [elsewhere, plannedAgent("a2", { networkIdentity: "net-here" })]);

  assert.equal(alone.localAgents.size, 0);
  assert.deepEqual(new Set(together.localAgents.values()), new Set(["a2"]));
  assert.equal(together.localAgents.size, 4);
});

test("among several agents the connected one with the lowest ID is chosen, regardless of arrival order", () => {
  const state = new ManualState();
  state.add(["10.0.0.1:80"]);
  const at = { addresses: ["10.0.0.1"] };
  const agents = [
    plannedAgent("c", at),
    plannedAgent("b", at),
    plannedAgent("a", { ...at, isConnected: false }),
  ];

  assert.equal(summarizePlan(state, agents).localAgents.get("web/10.0.0.1:80"), "b");
  assert.equal(summarizePlan(state, [...agents].reverse()).localAgents.get("web/10.0.0.1:80"), "b");
  assert.equal(summarizePlan(state, agents.slice(2)).localAgents.get("web/10.0.0.1:80"), "a");
});

test("nodes of a cluster without checks are not assigned to their local agent", () => {
  const state = new ManualState();
  state.checks = [];
  state.add(["10.0.0.1:80"]);

  const { localAgents, work } = summarizePlan(state, [plannedAgent("a", { addresses: ["10.0.0.1"] })]);

  assert.equal(localAgents.size, 1);
  assert.equal(work.size, 0);
});

test("an agent is assigned the nodes that it declared even if they have no checks", () => {
  const state = new ManualState();
  state.checks = [];
  state.add(["10.0.0.1:80"]);
  state.add(["10.0.0.2:80"], "a");

  const { work } = summarizePlan(state, [plannedAgent("a", { addresses: ["10.0.0.1"] })]);

  const affected = [...(work.get("a")?.values() ?? [])];
  assert.deepEqual(
    affected.map(({ node, checks }) => [node.addr, checks]),
    [["10.0.0.2:80", []]],
  );
});

test("a diff lists changed and removed nodes, and ignores equal checks in new objects", () => {
  const state = new ManualState();
  state.add(["10.0.0.1:80", "10.0.0.2:80"]);
  const agents = [plannedAgent("a", { addresses: ["10.0.0.1", "10.0.0.2", "10.0.0.3"] })];
  const before = summarizePlan(state, agents).work.get("a") ?? new Map();

  state.checks = [{ ...TCP_CHECK }];
  const same = diffAssignments(before, summarizePlan(state, agents).work.get("a") ?? new Map());
  state.remove("10.0.0.1:80");
  state.add(["10.0.0.3:80"]);
  const changed = diffAssignments(before, summarizePlan(state, agents).work.get("a") ?? new Map());

  assert.deepEqual(same, { changed: [], removed: [] });
  assert.deepEqual(
    changed.changed.map(({ node }) => node),
    [ref("10.0.0.3:80")],
  );
  assert.deepEqual(changed.removed, [ref("10.0.0.1:80")]);
});

test("a loopback address belongs to its declaring agent's network, and a configured one to none if the coordinators' networks differ", () => {
  const state = new ManualState();
  state.add(["127.0.0.1:80", "10.0.0.1:80"]);
  state.add(["127.0.0.1:90"], "a1");
  const agents = [plannedAgent("a1"), plannedAgent("here", { networkIdentity: "net-here" })];

  const together = summarizePlan(state, agents);
  const members = new Map([["c2", { networkIdentity: "there", removedAtMs: null } as MemberRecord]]);
  const apart = summarizePlan({ state: { ...state.state, members } }, agents);

  assert.deepEqual(Object.fromEntries(together.networks), {
    "web/127.0.0.1:80": "net-here",
    "web/127.0.0.1:90": "net-a1",
  });
  assert.equal(together.localAgents.get("web/127.0.0.1:80"), "here");
  assert.equal(apart.networks.get("web/127.0.0.1:80"), null);
  assert.equal(apart.localAgents.has("web/127.0.0.1:80"), false);
  assert.equal(apart.networks.get("web/127.0.0.1:90"), "net-a1");
});

test("incremental updates give the same assignments as a fresh plan and report every affected agent", () => {
  const hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const ids = ["a", "b", "c", "d"];
  const state = new ManualState();
  state.add([...hosts.map((host) => `${host}:80`), "127.0.0.1:80"]);
  state.add(["10.0.0.1:81"], "b");
  const named = aRecord(ref("a.example:80"), { ip: "10.0.0.2" });
  state.nodes.set(nodeKey(named), named);
  const random = seededRandom(1);
  const incremental = new AssignmentPlan(state, "net-here");
  const places = new Map<string, PlannedAgent>();
  incremental.setAgent("far", plannedAgent("far"));

  for (let round = 0; round < 500; round++) {
    const before = ids.map((each) => incremental.assignmentOf(each));
    const id = ids[Math.floor(random() * ids.length)] ?? "";
    const addresses = hosts.filter(() => random() < 0.4);
    const networkIdentity = random() < 0.4 ? "net-here" : "there";
    if (random() < 0.2) places.delete(id);
    else places.set(id, plannedAgent(id, { addresses, networkIdentity, isConnected: random() < 0.7 }));

    const affected = incremental.setAgent(id, places.get(id) ?? null);

    const { work } = summarizePlan(state, [...places.values()]);
    assert.ok(!affected.has("far"));
    for (const [at, each] of ids.entries()) {
      if (places.has(each)) assert.deepEqual(incremental.assignmentOf(each), work.get(each) ?? new Map());
      if (!affected.has(each)) assert.deepEqual(incremental.assignmentOf(each), before[at]);
    }
  }
});

test("an agent that only the leader has lost is updated when another agent declares nodes", () => {
  const agents = new Map<string, AgentRecord>();
  const incremental = new AssignmentPlan({ state: { ...new ManualState().state, agents } }, "net-here");
  for (const id of ["a", "b", "c"]) incremental.setAgent(id, plannedAgent(id));
  agents.set("a", { state: "lost" } as AgentRecord);
  incremental.onStateChange({
    command: { type: "agentLost", agentId: "a", bootId: "", cause: "" },
    events: [],
  });

  const affected = incremental.onStateChange({
    command: { type: "declareNodes", agentId: "b", nodes: [] },
    events: [],
  });

  assert.deepEqual(affected, ["b", "a"]);
});
