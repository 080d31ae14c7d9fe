import assert from "node:assert/strict";
import { test } from "node:test";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import { seededRandom } from "../../common/async/random.js";
import { aRecord } from "../../test/support/decision-fixtures.js";
import { ManualState, TCP_CHECK } from "../../test/support/fleet-harness.js";
import type { AgentRecord, MemberRecord } from "../state/model.js";
import { Plan, diffAssignments } from "./assignment.js";
import type { AgentPlace } from "./assignment.js";

function place(id: string, more: Partial<AgentPlace> = {}): AgentPlace {
  return {
    id,
    host: `${id}.example`,
    addresses: [],
    networkIdentity: `net-${id}`,
    unshown: [],
    isCertified: true,
    isConnected: true,
    ...more,
  };
}

/** All that a plan says. */
function plan({ state }: Pick<ManualState, "state">, agents: readonly AgentPlace[]) {
  const made = new Plan({ state }, "net-here");
  for (const agent of agents) made.place(agent.id, agent);
  const nodes = [...state.nodes];
  return {
    beside: new Map(
      nodes.map(([key, node]) => [key, made.beside(node)] as const).filter(([, id]) => id !== null),
    ),
    homes: new Map(
      nodes
        .map(([key, node]) => [key, made.networkOf(node)] as const)
        .filter(([, home]) => home !== undefined),
    ),
    work: new Map(agents.map(({ id }) => [id, made.workOf(id)] as const).filter(([, { size }]) => size > 0)),
  };
}

const ref = (addr: string): NodeRef => ({ cluster: "web", addr });

test("an agent stands beside the nodes that it declared, and those on its addresses or its host's name", () => {
  const state = new ManualState();
  state.add(["10.0.0.1:80", "10.0.0.2:80", "[2001:db8::1]:80", "A2.example:80", "10.0.0.3:80"]);
  state.add(["10.0.0.9:80"], "a1");

  const { beside, work } = plan(state, [
    place("a1", { addresses: ["10.0.0.1", "2001:0db8:0:0:0:0:0:1"] }),
    place("a2", { host: "a2.Example", addresses: ["10.0.0.2", "10.0.0.9"] }),
  ]);

  assert.deepEqual(Object.fromEntries(beside), {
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
  const elsewhere = place("a1", { addresses: ["127.0.0.1", "::1"] });

  const alone = plan(state, [elsewhere]);
  const together = plan(state, [elsewhere, place("a2", { networkIdentity: "net-here" })]);

  assert.equal(alone.beside.size, 0);
  assert.deepEqual(new Set(together.beside.values()), new Set(["a2"]));
  assert.equal(together.beside.size, 4);
});

test("of several agents the connected one is chosen, then the first by name, in whatever order they came", () => {
  const state = new ManualState();
  state.add(["10.0.0.1:80"]);
  const at = { addresses: ["10.0.0.1"] };
  const agents = [place("c", at), place("b", at), place("a", { ...at, isConnected: false })];

  assert.equal(plan(state, agents).beside.get("web/10.0.0.1:80"), "b");
  assert.equal(plan(state, [...agents].reverse()).beside.get("web/10.0.0.1:80"), "b");
  assert.equal(plan(state, agents.slice(2)).beside.get("web/10.0.0.1:80"), "a");
});

test("nodes of a cluster without checks, or that the configuration no longer has, are nobody's work", () => {
  const state = new ManualState();
  state.checks = [];
  state.add(["10.0.0.1:80"]);

  const { beside, work } = plan(state, [place("a", { addresses: ["10.0.0.1"] })]);

  assert.equal(beside.size, 1);
  assert.equal(work.size, 0);
});

test("an agent is told of the nodes that it declared, though nothing has to be checked", () => {
  const state = new ManualState();
  state.checks = [];
  state.add(["10.0.0.1:80"]);
  state.add(["10.0.0.2:80"], "a");

  const { work } = plan(state, [place("a", { addresses: ["10.0.0.1"] })]);

  const told = [...(work.get("a")?.values() ?? [])];
  assert.deepEqual(
    told.map(({ node, checks }) => [node.addr, checks]),
    [["10.0.0.2:80", []]],
  );
});

test("a difference names what changed and what is gone, and nothing for equal checks in new objects", () => {
  const state = new ManualState();
  state.add(["10.0.0.1:80", "10.0.0.2:80"]);
  const agents = [place("a", { addresses: ["10.0.0.1", "10.0.0.2", "10.0.0.3"] })];
  const before = plan(state, agents).work.get("a") ?? new Map();

  state.checks = [{ ...TCP_CHECK }];
  const same = diffAssignments(before, plan(state, agents).work.get("a") ?? new Map());
  state.remove("10.0.0.1:80");
  state.add(["10.0.0.3:80"]);
  const changed = diffAssignments(before, plan(state, agents).work.get("a") ?? new Map());

  assert.deepEqual(same, { changed: [], removed: [] });
  assert.deepEqual(
    changed.changed.map(({ node }) => node),
    [ref("10.0.0.3:80")],
  );
  assert.deepEqual(changed.removed, [ref("10.0.0.1:80")]);
});

test("a loopback address is at home where it was declared; that of the configuration nowhere once coordinators stand apart", () => {
  const state = new ManualState();
  state.add(["127.0.0.1:80", "10.0.0.1:80"]);
  state.add(["127.0.0.1:90"], "a1");
  const agents = [place("a1"), place("here", { networkIdentity: "net-here" })];

  const together = plan(state, agents);
  const members = new Map([["c2", { networkIdentity: "there", removedAtMs: null } as MemberRecord]]);
  const apart = plan({ state: { ...state.state, members } }, agents);

  assert.deepEqual(Object.fromEntries(together.homes), {
    "web/127.0.0.1:80": "net-here",
    "web/127.0.0.1:90": "net-a1",
  });
  assert.equal(together.beside.get("web/127.0.0.1:80"), "here");
  assert.equal(apart.homes.get("web/127.0.0.1:80"), null);
  assert.equal(apart.beside.has("web/127.0.0.1:80"), false);
  assert.equal(apart.homes.get("web/127.0.0.1:90"), "net-a1");
});

test("as agents come, move and go, work is as if they had always been so, and just those whose work changes are told", () => {
  const hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  const ids = ["a", "b", "c", "d"];
  const state = new ManualState();
  state.add([...hosts.map((host) => `${host}:80`), "127.0.0.1:80"]);
  state.add(["10.0.0.1:81"], "b");
  const named = aRecord(ref("a.example:80"), { ip: "10.0.0.2" });
  state.nodes.set(nodeKey(named), named);
  const random = seededRandom(1);
  const living = new Plan(state, "net-here");
  const places = new Map<string, AgentPlace>();
  living.place("far", place("far"));

  for (let round = 0; round < 500; round++) {
    const before = ids.map((each) => living.workOf(each));
    const id = ids[Math.floor(random() * ids.length)] ?? "";
    const addresses = hosts.filter(() => random() < 0.4);
    const networkIdentity = random() < 0.4 ? "net-here" : "there";
    if (random() < 0.2) places.delete(id);
    else places.set(id, place(id, { addresses, networkIdentity, isConnected: random() < 0.7 }));

    const told = living.place(id, places.get(id) ?? null);

    const { work } = plan(state, [...places.values()]);
    assert.ok(!told.has("far"));
    for (const [at, each] of ids.entries()) {
      if (places.has(each)) assert.deepEqual(living.workOf(each), work.get(each) ?? new Map());
      if (!told.has(each)) assert.deepEqual(living.workOf(each), before[at]);
    }
  }
});

test("an agent that only the leader has lost hears when another one declares nodes, which may be its own", () => {
  const agents = new Map<string, AgentRecord>();
  const living = new Plan({ state: { ...new ManualState().state, agents } }, "net-here");
  for (const id of ["a", "b", "c"]) living.place(id, place(id));
  agents.set("a", { state: "lost" } as AgentRecord);
  living.follow({ command: { type: "agentLost", agentId: "a", bootId: "", cause: "" }, events: [] });

  const told = living.follow({ command: { type: "declareNodes", agentId: "b", nodes: [] }, events: [] });

  assert.deepEqual(told, ["b", "a"]);
});
