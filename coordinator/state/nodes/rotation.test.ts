import assert from "node:assert/strict";
import { test } from "node:test";
import { nodeKey } from "../../../common/model/node.js";
import type { Rotation } from "../../../common/model/node.js";
import { POLICY, aCheck, aCluster, aNode, aRecord, aState } from "../../../test/support/decision-fixtures.js";
import type { NodeRecord } from "../model.js";
import { clustersToRotate, protectedNodes, rotationChanges, firstRotation } from "./rotation.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";

const NOW_MS = 1_000_000;
const LEVEL_22 = { featureLevel: { level: 22, version: "" } };

/** A cluster with a simulated clock. */
class Pool {
  readonly #state;
  #atMs = NOW_MS;

  constructor(records: readonly NodeRecord[], policy = POLICY, checks = aCluster().checks) {
    this.#state = aState([aCluster({ policy, checks })], records);
  }

  /** Uses the rules that old log entries replay with. */
  atLevel22(): this {
    Object.assign(this.#state, LEVEL_22);
    return this;
  }

  change(index: number, changes: Partial<NodeRecord>): void {
    const key = nodeKey(aNode(index));
    const before = this.#state.nodes.get(key);
    assert.ok(before !== undefined);
    const heldState =
      changes.state === undefined || changes.state === "unknown" ? before.heldState : changes.state;
    this.#state.nodes.set(key, { ...before, heldState, ...changes });
  }

  panic(): void {
    this.#state.panics.set("web", { sinceMs: this.#atMs, index: 1 });
  }

  /** Advances the clock, applies the due changes, and returns each node's `place/rule`. */
  settle(laterMs = 0): readonly string[] {
    this.#atMs += laterMs;
    for (const node of rotationChanges(this.#state, "web", this.#atMs))
      this.#state.nodes.set(nodeKey(node), node);
    assert.deepEqual(rotationChanges(this.#state, "web", this.#atMs), [], "it settles at once");
    return [...this.#state.nodes.values()].map(({ rotation }) => `${rotation.place}/${rotation.rule}`);
  }

  get isRotationDue(): boolean {
    return clustersToRotate(this.#state, this.#atMs).length > 0;
  }
}

function nodes(count: number, changes: Partial<NodeRecord> = {}): readonly NodeRecord[] {
  return Array.from({ length: count }, (_, index) => aRecord(aNode(index), changes));
}

const NEW: Partial<NodeRecord> = {
  state: "unknown",
  heldState: "unknown",
  rotation: { place: "out", rule: "new", sinceMs: 0 } satisfies Rotation,
};
const DOWN: Partial<NodeRecord> = { state: "down" };
const count = (places: readonly string[], wanted: string): number =>
  places.filter((place) => place === wanted).length;

test("a new node stays out of rotation until it is healthy for the first time", () => {
  const pool = new Pool(nodes(1, NEW));

  assert.deepEqual(pool.settle(), ["out/new"]);
  pool.change(0, DOWN);
  assert.deepEqual(pool.settle(), ["out/new"]);
  pool.change(0, { state: "healthy" });
  assert.deepEqual(pool.settle(), ["in/state"]);
});

test("an unknown node keeps its rotation", () => {
  const pool = new Pool(nodes(2));
  pool.change(0, DOWN);
  assert.deepEqual(pool.settle(), ["out/state", "in/state"]);

  pool.change(0, { state: "unknown" });
  pool.change(1, { state: "unknown" });

  assert.deepEqual(pool.settle(60_000), ["out/state", "in/state"]);
});

test("an unknown node returns to its previous rotation when its override is removed", () => {
  const overlay = { kind: "disabled", reason: "", untilMs: null } as const;
  const pool = new Pool(nodes(1));
  pool.change(0, { state: "unknown", overlay });
  assert.deepEqual(pool.settle(), ["out/overlay"]);

  pool.change(0, { overlay: null });

  assert.deepEqual(pool.settle(), ["in/state"]);
});

test("up to level 22, the removal budget lets a third of a cluster leave, one node at a time, and keeps the rest in rotation", () => {
  const pool = new Pool(nodes(10)).atLevel22();
  for (let index = 0; index < 5; index++) pool.change(index, DOWN);

  assert.equal(count(pool.settle(), "out/state"), 1);
  assert.equal(pool.isRotationDue, false);
  assert.equal(count(pool.settle(1_999), "out/state"), 1);
  assert.equal(count(pool.settle(1), "out/state"), 2);
  const places = pool.settle(2_000);

  assert.equal(count(places, "out/state"), 3);
  assert.equal(count(places, "in/budget"), 2);
  assert.deepEqual(pool.settle(600_000), places);
});

test("up to level 22, clustersToRotate() reports a cluster when the rate limit allows the next removal", () => {
  const pool = new Pool(nodes(10)).atLevel22();
  pool.change(0, DOWN);
  pool.change(1, DOWN);
  pool.settle();

  assert.equal(pool.isRotationDue, false);
  const state = aState(
    [aCluster()],
    [
      aRecord(aNode(0), { ...DOWN, rotation: { place: "out", rule: "state", sinceMs: NOW_MS } }),
      aRecord(aNode(1), { ...DOWN, rotation: { place: "in", rule: "pace", sinceMs: 0 } }),
      ...nodes(10).slice(2),
    ],
  );

  assert.deepEqual(clustersToRotate({ ...state, ...LEVEL_22 }, NOW_MS + 1_999), []);
  assert.deepEqual(clustersToRotate({ ...state, ...LEVEL_22 }, NOW_MS + 2_000), ["web"]);
});

test("up to level 22, a large cluster removes a tenth of its nodes per burst, and ten times more slowly in a failing zone", () => {
  const pool = new Pool(nodes(40)).atLevel22();
  for (let index = 0; index < 10; index++) pool.change(index, DOWN);
  assert.equal(count(pool.settle(), "out/state"), 4);
  assert.equal(count(pool.settle(8_000), "out/state"), 8);

  const zone = new Pool(
    nodes(40, { zone: "a" }).map((node, at) => (at < 12 ? node : { ...node, zone: "b" })),
  ).atLevel22();
  for (let index = 0; index < 10; index++) zone.change(index, DOWN);
  assert.equal(count(zone.settle(), "out/state"), 4);
  assert.equal(count(zone.settle(8_000), "out/state"), 4);
  assert.equal(count(zone.settle(72_000), "out/state"), 8);
});

test("conclusive failures leave rotation immediately and use no budget", () => {
  const pool = new Pool(nodes(10));
  for (let index = 0; index < 4; index++) pool.change(index, { ...DOWN, isConclusive: true });
  pool.change(9, DOWN);

  const places = pool.settle();

  assert.equal(count(places, "out/certain"), 4);
  assert.equal(places[9], "out/state");
});

test("in panic mode all nodes are in rotation, except conclusive failures and nodes that were never healthy", () => {
  const pool = new Pool([...nodes(3), aRecord(aNode(3), NEW)]);
  pool.change(0, DOWN);
  pool.settle();
  pool.change(1, DOWN);
  pool.change(2, { ...DOWN, isConclusive: true });
  pool.change(3, DOWN);
  pool.panic();

  assert.deepEqual(pool.settle(), ["in/panic", "in/panic", "out/certain", "out/new"]);
});

test("a standby replica is out of rotation and uses no budget, and no safeguard keeps a failed primary in", () => {
  const replica = { role: "replica", standby: "it refuses writes" } as const;
  const pool = new Pool([aRecord(aNode(0), { role: "primary" }), ...nodes(3).slice(1)]);
  pool.change(1, replica);
  pool.change(2, replica);
  assert.deepEqual(pool.settle(), ["in/state", "out/standby", "out/standby"]);

  pool.change(0, DOWN);
  pool.panic();
  assert.deepEqual(pool.settle(), ["out/state", "out/standby", "out/standby"]);

  pool.change(1, { role: "primary", standby: "" });
  assert.deepEqual(pool.settle(), ["out/state", "in/state", "out/standby"]);
});

test("up to level 22, a flapping node returns late, unless damping is disabled or the cluster is in panic mode", () => {
  const flapping = {
    state: "healthy",
    damping: { penalty: 3_000, atMs: NOW_MS },
    rotation: { place: "out", rule: "state", sinceMs: NOW_MS },
  } as const;
  const pool = new Pool(nodes(1, flapping)).atLevel22();

  assert.deepEqual(pool.settle(), ["out/damping"]);
  assert.deepEqual(pool.settle(119_000), ["out/damping"]);
  assert.deepEqual(pool.settle(1_000), ["in/state"]);
  assert.deepEqual(new Pool(nodes(1, flapping), { ...POLICY, isDampingEnabled: false }).settle(), [
    "in/state",
  ]);
  const panicking = new Pool(nodes(1, flapping)).atLevel22();
  panicking.panic();
  assert.deepEqual(panicking.settle(), ["in/state"]);
});

test("the committed Redis primary returns without damping, because no other node can take its traffic", () => {
  const [primary] = nodes(1, {
    state: "healthy",
    role: "primary",
    damping: { penalty: 3_000, atMs: NOW_MS },
    rotation: { place: "out", rule: "state", sinceMs: NOW_MS },
  }) as [NodeRecord];
  const end = { atMs: 0, isDone: true, note: "", pauseMs: null };
  const record = { id: "1", cluster: "web", from: null, to: primary.addr, by: "", beganAtMs: 0, end };
  const state = {
    ...aState([aCluster({ type: "redis", failover: "auto" })], [primary]),
    failovers: new Map([["1", record]]),
  };
  const placeAt = (level: number) =>
    rotationChanges({ ...state, featureLevel: { level, version: "" } }, "web", NOW_MS)[0]?.rotation.place;

  assert.deepEqual([placeAt(14), placeAt(15)], ["out", "in"]);
});

test("a node's first rotation follows its state", () => {
  const places = (["healthy", "down", "unknown"] as const).map((state) =>
    firstRotation({ state, heldState: state }, 5),
  );

  assert.deepEqual(places, [
    { place: "in", rule: "state", sinceMs: 5 },
    { place: "out", rule: "state", sinceMs: 5 },
    { place: "out", rule: "new", sinceMs: 5 },
  ]);
});

test("a node that is down and reports no role is not kept in rotation, and does not count towards panic mode", () => {
  const checks = [aCheck({ options: { roles: true } })];
  const records = [
    aRecord(aNode(0), { role: "primary" }),
    ...nodes(3, { ...DOWN, heldState: "down" }).slice(1),
  ];
  const pool = new Pool(records, POLICY, checks);

  assert.deepEqual(pool.settle(), ["in/state", "out/state", "out/state"]);
  pool.panic();
  assert.deepEqual(pool.settle(), ["in/state", "out/state", "out/state"]);
  assert.deepEqual(protectedNodes(records, aCluster({ checks })), records.slice(0, 1));
  assert.deepEqual(protectedNodes(records, aCluster()), records);
});

test("a stopped container is out of rotation although it is healthy, draining or in panic mode", () => {
  const script = new ScriptedState("{web: {type: http, health_checks: [{type: tcp}]}}");
  const node = { cluster: "web", addr: "a:1", attributes: {} };
  const declare = (stop: { isStopped?: true }) =>
    script.apply({
      type: "declareNodes",
      agentId: "a1",
      nodes: [
        { ...node, ...stop },
        { ...node, addr: "b:1" },
      ],
    });
  const places = ({ state }: ScriptedState) =>
    [...state.nodes.values()].map(({ rotation }) => rotation.place).join();
  declare({}).decide(["web/a:1", "web/b:1"], "healthy");

  assert.equal(places(declare({ isStopped: true })), "out,in");
  assert.equal(places(script.override("web/a:1", "drain")), "out,in");
  assert.equal(places(script.override("web/a:1", null).decide(["web/a:1", "web/b:1"], "down")), "out,in");
  assert.equal(places(declare({})), "in,in");
});
