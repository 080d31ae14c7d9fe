import assert from "node:assert/strict";
import { test } from "node:test";
import { ObserverRing, chooseObservers } from "./observers.js";

const NODE = { cluster: "web", addr: "10.0.0.1:80" };
const agents = (count: number, zones: number): { id: string; zone: string }[] =>
  Array.from({ length: count }, (_, at) => ({ id: `a${at}`, zone: zones === 0 ? "" : `z${at % zones}` }));

test("five observers are chosen, at most two per zone, regardless of the agents' order", () => {
  const candidates = agents(40, 4);

  const chosen = chooseObservers(NODE, candidates);

  assert.equal(chosen.length, 5);
  const zones = chosen.map((id) => candidates.find((each) => each.id === id)?.zone);
  for (const zone of new Set(zones)) assert.ok(zones.filter((each) => each === zone).length <= 2);
  assert.deepEqual(chooseObservers(NODE, [...candidates].reverse()), chosen);
});

test("one zone provides two observers, and agents without a zone are not limited", () => {
  assert.equal(chooseObservers(NODE, agents(10, 1)).length, 2);
  assert.equal(chooseObservers(NODE, agents(10, 0)).length, 5);
});

test("removing an agent does not displace the other observers", () => {
  const candidates = agents(20, 0);
  const before = chooseObservers(NODE, candidates);
  const [gone] = before;

  const after = chooseObservers(
    NODE,
    candidates.filter(({ id }) => id !== gone),
  );

  assert.deepEqual(
    before.filter((id) => !after.includes(id)),
    [gone],
  );
});

test("the nodes are spread evenly over the agents", () => {
  const candidates = agents(50, 0);
  const load = new Map<string, number>();
  for (let at = 0; at < 1_000; at++) {
    for (const id of chooseObservers({ cluster: "web", addr: `10.0.${at >> 8}.${at & 255}:80` }, candidates))
      load.set(id, (load.get(id) ?? 0) + 1);
  }

  assert.equal(load.size, 50);
  assert.ok(Math.max(...load.values()) < 200, "100 on average");
});

test("the ring returns all agents of a small fleet and a few dozen of a large one, regardless of insertion order", () => {
  const near = (all: ReturnType<typeof agents>, node = NODE): readonly string[] => {
    const ring = new ObserverRing<string>();
    for (const { id } of all) ring.set(id, id);
    ring.delete("a0");
    return ring.near(node, (id) => id !== "a1").toSorted();
  };
  const fleet = agents(10_000, 0);

  assert.equal(near(agents(50, 0)).length, 48);
  assert.ok(near(fleet).length >= 64 && near(fleet).length < 200);
  assert.deepEqual(near(fleet.toReversed()), near(fleet));
  assert.notDeepEqual(near(fleet, { ...NODE, addr: "10.0.0.2:80" }), near(fleet));
});
