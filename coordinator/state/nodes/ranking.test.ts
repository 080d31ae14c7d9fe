import assert from "node:assert/strict";
import { test } from "node:test";

import { POLICY, aCluster, aNode, aRecord, aState } from "../../../test/support/decision-fixtures.js";
import { fc, runs } from "../../../test/support/properties.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { activeAddrs, nodeCounts } from "../state.js";
import { rotationChanges } from "./rotation.js";

const DOWN = { state: "down", heldState: "down" };
const OUT = { place: "out", rule: "state", sinceMs: 0 };
/** What can happen to a server, and how good that leaves it: 1 healthy, 2 unstable, 3 doubtful, 4 known to fail. */
const KINDS = {
  healthy: [1, {}],
  flapping: [2, { damping: { penalty: 9_000, atMs: 0 }, rotation: OUT }],
  degraded: [3, { state: "degraded", heldState: "degraded" }],
  timingOut: [3, DOWN],
  failingCheck: [3, { ...DOWN, symptom: "erring" }],
  failingEverything: [4, { ...DOWN, symptom: "erring", requestFailures: { phase: "down" } }],
  failingRequests: [4, { requestFailures: { phase: "ejected" } }],
  poweredOff: [4, { ...DOWN, symptom: "unreachable" }],
  exited: [4, { ...DOWN, isConclusive: true }],
};
const share = fc.constantFrom(0, 0.1, 0.34, 0.5, 1);
const clusters = fc.record({
  servers: fc.array(fc.tuple(fc.constantFrom(...Object.keys(KINDS)), fc.boolean()), {
    minLength: 1,
    maxLength: 12,
  }),
  removalBudget: share,
  isInPanic: fc.boolean(),
});

function forAnyCluster(title, check) {
  test(title, () => {
    const property = fc.property(clusters, ({ servers, removalBudget, isInPanic }) => {
      const records = servers.map(([kind, wasOut], at) =>
        aRecord(aNode(at), { ...(wasOut && { rotation: OUT }), ...KINDS[kind][1] }),
      );
      const state = aState(
        [aCluster({ policy: { ...POLICY, removalBudget, ejectsOutliers: true } })],
        records,
      );
      if (isInPanic) state.panics.set("web", { sinceMs: 0, index: 1 });
      for (const node of rotationChanges(state, "web", 0)) state.nodes.set(`web/${node.addr}`, node);
      const all = [...state.nodes.values()].map((node, at) => ({ ...node, grade: KINDS[servers[at][0]][0] }));
      const used = all.filter(({ rotation }) => rotation.place === "in");
      check({ all, used, unused: all.filter((node) => !used.includes(node)), state });
    });
    fc.assert(property, runs(2_000));
  });
}

forAnyCluster("the rotation is never empty while a healthy node may serve", ({ all, used }) => {
  assert.ok(used.length > 0 || all.every(({ state }) => state !== "healthy"));
});

forAnyCluster("no node is used while a better one is left out", ({ used, unused }) => {
  for (const { grade } of unused) assert.ok(grade > 1 && used.every((node) => node.grade <= grade));
});

forAnyCluster("a node that is known to fail gets nothing while another may work", ({ all, used }) => {
  assert.ok(used.every(({ grade }) => grade < 4) || all.every(({ grade }) => grade === 4));
  assert.ok(used.every(({ isConclusive }) => !isConclusive));
});

forAnyCluster("the rotation stays the same without news, and when all observers fall silent", ({ state }) => {
  assert.deepEqual(rotationChanges(state, "web", 0), []);
  for (const [key, node] of state.nodes)
    state.nodes.set(key, { ...node, state: "unknown", isConclusive: false });
  assert.deepEqual(rotationChanges(state, "web", 0), []);
});

const keys = (names) => [...names].map((name) => `web/${name}:1`);
const inRotation = ({ state }) => activeAddrs(state, "web").join("").replaceAll(":1", "");

function healthyCluster(names, policy = "{}", level?: number) {
  const nodes = JSON.stringify([...names].map((name) => `${name}:1`));
  const config = `{web: {type: http, policy: ${policy}, nodes: ${nodes}, health_checks: [{type: tcp}]}}`;
  return new ScriptedState(config, level).decide(keys(names), "healthy");
}

function restart(script, names) {
  for (const key of keys(names)) script.decide(key, "down", { isConclusive: true }).decide(key, "healthy");
  return script;
}

test("repeated rolling restarts keep every running server in rotation", () => {
  const script = healthyCluster("abc");

  for (const key of keys("abcabcabcabc")) {
    assert.equal(inRotation(script.decide(key, "down", { isConclusive: true })).length, 2);
    assert.equal(inRotation(script.decide(key, "healthy")), "abc");
  }
});

test("a node that flaps alone stays out until it is stable, is needed, or an operator enables it", () => {
  const flapped = () => restart(healthyCluster("abc"), "aaa");
  const enable = {
    type: "setOverlay",
    node: { cluster: "web", addr: "a:1" },
    overlay: null,
    endsPenalties: true,
  };

  assert.equal(inRotation(flapped()), "bc");
  assert.equal(nodeCounts([...flapped().state.nodes.values()]).healthy, 3);
  assert.equal(
    inRotation(
      flapped()
        .at(300_000)
        .apply({ type: "rotate", clusters: ["web"] }),
    ),
    "abc",
  );
  assert.equal(inRotation(flapped().decide(keys("b"), "down")), "ac");
  assert.equal(inRotation(restart(flapped().apply(enable), "a")), "abc");
  assert.equal(inRotation(restart(healthyCluster("abc", "{damping: false}"), "aaa")), "abc");
});

test("errors take out more nodes than the removal budget, and timeouts do not", () => {
  assert.equal(inRotation(healthyCluster("abcde").decide(keys("ab"), "down", { symptom: "erring" })), "cde");
  assert.equal(inRotation(healthyCluster("abcde").decide(keys("ab"), "down")).length, 4);
  assert.equal(inRotation(healthyCluster("abcde", "{removal_budget: 1}").decide(keys("ab"), "down")), "cde");
});

test("nodes that become slow under the load of failed ones stay", () => {
  const script = healthyCluster("abcdef").decide(keys("abc"), "down", { symptom: "erring" });

  assert.equal(inRotation(script.decide(keys("de"), "degraded")), "def");
});

test("panic mode does not return a powered-off host while a server works", () => {
  const script = healthyCluster("abc").decide(keys("c"), "down", { symptom: "unreachable" });

  assert.equal(inRotation(script.decide(keys("b"), "down", { isConclusive: true })), "a");
});

test("a wrong check, isolated observers or a general overload leave as many nodes in rotation as at level 22", () => {
  const faults = [
    ["down", { symptom: "erring" }],
    ["down", { symptom: "unreachable" }],
    ["down", {}],
    ["degraded", {}],
  ];
  const property = fc.property(
    fc.integer({ min: 1, max: 9 }),
    share,
    share,
    fc.constantFrom(...faults),
    (size, budget, panic, fault) => {
      const names = "abcdefghi".slice(0, size);
      const [before, now] = [22, undefined].map((level) => {
        const script = healthyCluster(names, `{removal_budget: ${budget}, panic_threshold: ${panic}}`, level);
        for (const [at, key] of keys(names).entries()) script.at(at * 5_000).decide(key, ...fault);
        return inRotation(script).length;
      });
      assert.ok(now >= before, `${now} nodes instead of ${before}`);
    },
  );
  fc.assert(property, runs(100));
});

test("a healthy node with weight 0 is no reason to leave a flapping one out", () => {
  const script = healthyCluster("a").apply({
    type: "addNode",
    node: { cluster: "web", addr: "b:1" },
    attributes: { weight: 0 },
    isIdempotent: false,
  });

  assert.equal(inRotation(restart(script.decide(keys("b"), "healthy"), "aaa")), "ab");
});
