import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReplicatedConfig } from "../../common/config/model.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { Transition } from "../../common/model/decision.js";
import type { NodeState, Overlay } from "../../common/model/node.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { longTest } from "../../test/support/effort.js";
import { haproxyConfig } from "../../test/support/haproxy-views.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { PROXY_EXPIRY_MS, NOT_CONNECTED } from "./proxies/deliveries.js";
import { FEATURE_LEVEL } from "./features.js";
import { StateMachine } from "./machine.js";
import type { ApplyResult } from "./machine.js";
import { expiredOverlays } from "../decide/housekeeping.js";

const A = "10.0.0.1:80";
const B = "10.0.0.2:80";
const C = "10.0.0.3:80";

test("configured nodes start as unknown, and their epoch is the index of the entry that added them", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B, { isSpare: true })] }),
  );

  const [a, b] = [tier.node(A), tier.node(B)];

  assert.deepEqual(
    [a.state, a.heldState, a.cause, a.source, a.epoch],
    ["unknown", "unknown", "not checked yet", "file", 1],
  );
  assert.equal(b.overlay?.kind, "spare");
});

test("with no checks and pass_without_checks, nodes start as healthy", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], checks: [], passWithoutChecks: true }),
  );

  assert.equal(tier.node(A).state, "healthy");
  assert.deepEqual(tier.lastEvents("active"), [["active", `1 node in rotation; added "${A}"`]]);
});

test("a node removed through the API stays removed until its own entry in the file changes", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B)] }));
  tier.propose({ type: "removeNode", node: { cluster: "web", addr: A }, reason: "" });

  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B), nodeOf(C)] }));
  const afterOther = [...tier.machine.view.nodes.keys()];
  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A, { attributes: { weight: 2 } }), nodeOf(B)] }));

  assert.deepEqual(afterOther, [`web/${B}`, `web/${C}`]);
  assert.deepEqual([...tier.machine.view.nodes.keys()], [`web/${B}`, `web/${A}`]);
  assert.equal(tier.node(A).epoch, tier.index);
});

test("nodes added through the API or by an agent survive file changes until their cluster is removed", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  tier.propose({ type: "addNode", node: { cluster: "web", addr: B }, attributes: {}, isIdempotent: false });
  tier.propose({
    type: "declareNodes",
    agentId: "a1",
    nodes: [{ cluster: "web", addr: C, attributes: {} }],
  });

  tier.configure(clusterOf({ name: "web", nodes: [] }));
  const kept = [...tier.machine.view.nodes.keys()];
  tier.configure(clusterOf({ name: "other" }));

  assert.deepEqual(kept, [`web/${B}`, `web/${C}`]);
  assert.equal(tier.machine.view.nodes.size, 0);
});

test("changing attributes keeps a node's state and epoch, and removing and re-adding it resets them", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  tier.cut([[A, "unknown", "healthy"]]);

  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A, { attributes: { weight: 5 } })] }));
  const changed = tier.node(A);
  tier.propose({ type: "removeNode", node: { cluster: "web", addr: A }, reason: "" });
  tier.propose({ type: "addNode", node: { cluster: "web", addr: A }, attributes: {}, isIdempotent: false });

  assert.deepEqual([changed.state, changed.epoch, changed.attributes], ["healthy", 1, { weight: 5 }]);
  assert.deepEqual([tier.node(A).state, tier.node(A).epoch], ["unknown", tier.index]);
});

test("the file removes only an override that it set itself", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A, { isDisabled: true }), nodeOf(B, { isDisabled: true })] }),
  );
  tier.overlay(B, { kind: "maintenance", reason: "disk", untilMs: null });

  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B)] }));

  assert.equal(tier.node(A).overlay, null);
  assert.equal(tier.node(B).overlay?.kind, "maintenance");
});

test("a configuration based on another revision is rejected and changes nothing", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  const before = tier.machine.view.config;

  const { result, events } = tier.propose({
    type: "applyConfig",
    config: { clusters: {}, balancers: {} },
    yaml: "x",
    source: "api",
    fileHash: "",
    ifRevision: 99,
  });

  assert.equal(result.isAccepted ? "" : result.code, "CONFLICT");
  assert.deepEqual(events, []);
  assert.equal(tier.machine.view.config, before);
});

test("reapplying a configuration keeps its revision, and applying one through the API keeps the file hash", () => {
  const tier = new Tier().configure(clusterOf({ name: "web" }));
  const { revision, fileHash } = tier.machine.view.config;

  tier.configure(clusterOf({ name: "web" }));
  const again = tier.machine.view.config.revision;
  tier.configure(clusterOf({ name: "web", minActiveNodes: 1 }), "api");

  assert.equal(again, revision);
  assert.equal(tier.machine.view.config.fileHash, fileHash);
  assert.equal(tier.machine.view.config.revision, tier.index);
});

test("addNode rejects invalid requests with a message that says how to fix them", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  const add = (cluster: string, addr: string, isIdempotent = false): string => {
    const command = { type: "addNode", node: { cluster, addr }, attributes: {}, isIdempotent } as const;
    const { result } = tier.propose(command);
    return result.isAccepted ? "accepted" : `${result.code}: ${result.message}`;
  };

  assert.equal(
    add("wbe", B),
    `NOT_FOUND: Cannot add node "${B}": cluster "wbe" not found; known clusters: "web"`,
  );
  assert.match(add("web", "nonsense"), /^INVALID_ARGUMENT: .*expected host:port/);
  assert.match(add("web", "tcp://10.0.0.9:80"), /must be written as "10.0.0.9:80"/);
  assert.match(add("web", A), /^CONFLICT: .*already exists in cluster "web" \(source: configuration\)$/);
  assert.equal(add("web", A, true), "accepted");
  assert.match(add("constructor", A), /^NOT_FOUND/);
});

test("a node that is added or declared as spare or disabled starts with that override", () => {
  const tier = new Tier().configure(clusterOf({ name: "web" }));
  const node = { cluster: "web", addr: A };
  const add = (): ApplyResult =>
    tier.propose({ type: "addNode", node, attributes: { spare: true, weight: 2 }, isIdempotent: true });

  const results = [add(), add()].map(({ result }) => result.isAccepted);
  tier.propose({
    type: "declareNodes",
    agentId: "a1",
    nodes: [{ cluster: "web", addr: B, attributes: { disabled: true } }],
  });

  assert.deepEqual(results, [true, true]);
  assert.deepEqual([tier.node(A).overlay?.kind, tier.node(A).attributes], ["spare", { weight: 2 }]);
  assert.deepEqual(
    [tier.node(B).overlay?.reason, tier.node(B).attributes],
    ['disabled as declared by agent "a1"', {}],
  );
});

test("an agent's nodes are those of its last declaration, and other sources stay untouched", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  const declare = (agentId: string, ...addrs: string[]): ApplyResult =>
    tier.propose({
      type: "declareNodes",
      agentId,
      nodes: addrs.map((addr) => ({ cluster: "web", addr, attributes: {} })),
    });

  declare("a1", A, B, C);
  declare("a2", C);
  declare("a1");
  const { events } = tier.propose({
    type: "declareNodes",
    agentId: "a3",
    nodes: [{ cluster: "nope", addr: A, attributes: {} }],
  });

  assert.deepEqual([...tier.machine.view.nodes.keys()], [`web/${A}`, `web/${C}`]);
  assert.equal(tier.node(A).source, "file");
  assert.equal(tier.node(C).declaredBy, "a2");
  assert.match(events[0]?.message ?? "", /cluster "nope", which is not configured/);
});

test("a decision applies and records only the transitions that are not stale", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B)] }));

  tier.cut([
    [A, "unknown", "healthy"],
    [B, "healthy", "down"],
    [C, "unknown", "down"],
  ]);
  const stale = tier.propose({ type: "cut", transitions: [transition(A, "healthy", "down", 99)] });

  assert.equal(tier.node(A).state, "healthy");
  assert.equal(tier.node(B).state, "unknown");
  assert.deepEqual(
    tier.machine.view.cuts.map(({ transitions }) => transitions.map(({ node }) => node.addr)),
    [[A]],
  );
  assert.equal(stale.result.isAccepted, false);
});

test("the evidence of a node that keeps flapping does not pile up for an hour", () => {
  const tier = new Tier();
  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" });
  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  let mostKept = 0;

  for (let second = 0; second < 1_800; second++) {
    const { state } = tier.node(A);
    tier.atMs += 1_000;
    assert.ok(tier.cut([[A, state, state === "healthy" ? "down" : "healthy"]]).result.isAccepted);
    mostKept = Math.max(mostKept, tier.machine.view.cuts.length);
  }

  assert.ok(mostKept >= 10 && mostKept < 100, String(mostKept));
});

test("the damping penalty grows only when a node gets worse (down 1000, degraded 500), halves each minute and is capped", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));

  tier.cut([[A, "unknown", "down"]]);
  const first = tier.node(A).damping.penalty;
  tier.cut([[A, "down", "degraded"]]);
  const better = tier.node(A).damping.penalty;
  tier.cut([[A, "degraded", "healthy"]]);
  tier.atMs += 60_000;
  tier.cut([[A, "healthy", "degraded"]]);
  const second = tier.node(A).damping.penalty;
  for (let round = 0; round < 20; round++) {
    tier.cut([[A, round === 0 ? "degraded" : "down", "healthy"]]);
    tier.cut([[A, "healthy", "down"]]);
  }

  assert.deepEqual([first, better, second, tier.node(A).damping.penalty], [1_000, 1_000, 1_000, 12_000]);
});

test("a node that becomes unknown fires no trigger and stays in rotation", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["active", "state", "nodes"])] }),
  );
  tier.cut([[A, "unknown", "healthy"]]);
  const runs = tier.machine.view.runs.size;

  const { events } = tier.cut([[A, "healthy", "unknown"]]);

  assert.deepEqual(
    events.map(({ type }) => type),
    ["state"],
  );
  assert.equal(tier.machine.view.runs.size, runs);
  assert.equal(tier.node(A).heldState, "healthy");
});

test("a node that leaves the unknown state fires a trigger only if its last known state changes", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["state"])] }),
  );
  tier.cut([[A, "unknown", "healthy"]]);
  tier.cut([[A, "healthy", "unknown"]]);
  const runs = tier.machine.view.runs.size;

  tier.cut([[A, "unknown", "healthy"]]);
  const afterReturn = tier.machine.view.runs.size;
  tier.cut([[A, "healthy", "unknown"]]);
  tier.cut([[A, "unknown", "down"]]);

  assert.equal(afterReturn, runs);
  assert.equal(tier.machine.view.runs.size, runs + 1);
});

test("panic mode starts above the threshold, ends automatically, and ignores nodes with an override", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B), nodeOf(C)] }));
  const isPanic = (): boolean => tier.machine.view.panics.has("web");

  tier.cut([[A, "unknown", "down"]]);
  const one = isPanic();
  tier.cut([[B, "unknown", "down"]]);
  const two = isPanic();
  tier.overlay(B, { kind: "drain", reason: "", untilMs: null });
  const drained = isPanic();
  tier.overlay(B, null);
  tier.cut([[A, "down", "healthy"]]);

  assert.deepEqual([one, two, drained, isPanic()], [false, true, false, false]);
});

test("a cluster with one node never enters panic mode", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));

  tier.cut([[A, "unknown", "down"]]);

  assert.equal(tier.machine.view.panics.size, 0);
});

test("spares are activated in configuration order, not in address order", () => {
  const nodes = [nodeOf(C, { isSpare: true }), nodeOf(B, { isSpare: true })];
  const tier = new Tier().configure(clusterOf({ name: "web", nodes, minActiveNodes: 1 }));
  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "test" });

  tier.cut([
    [B, "unknown", "healthy"],
    [C, "unknown", "healthy"],
  ]);

  assert.deepEqual([tier.node(C).overlay, tier.node(B).overlay?.kind], [null, "spare"]);
});

test("a healthy spare is activated to fill a deficit, but not while other nodes are still unchecked", () => {
  const tier = new Tier().configure(
    clusterOf({
      name: "web",
      nodes: [nodeOf(A), nodeOf(B, { isSpare: true }), nodeOf(C, { isSpare: true })],
      minActiveNodes: 1,
    }),
  );

  tier.cut([
    [B, "unknown", "healthy"],
    [C, "unknown", "healthy"],
  ]);
  const before = tier.node(B).overlay?.kind;
  tier.cut([[A, "unknown", "healthy"]]);
  const { events } = tier.cut([[A, "healthy", "down"]]);

  assert.equal(before, "spare");
  assert.equal(tier.node(B).overlay, null);
  assert.equal(tier.node(C).overlay?.kind, "spare");
  assert.deepEqual(
    events.map(({ type, message }) => `${type} ${message}`),
    [
      "state healthy → down: test",
      "overlay override removed (was spare): 0 healthy nodes, but min_active_nodes is 1",
      `active 1 node in rotation; added "${B}"; removed "${A}"`,
    ],
  );
});

test("one entry creates one run per trigger for cluster events, and one per node for state events", () => {
  const tier = new Tier().configure(
    clusterOf({
      name: "web",
      nodes: [nodeOf(A), nodeOf(B)],
      triggers: [triggerOf("both", ["nodes", "active"]), triggerOf("each", ["state"])],
    }),
  );
  const atFirst = tier.machine.view.runs.size;

  tier.cut([
    [A, "unknown", "healthy"],
    [B, "unknown", "healthy"],
  ]);

  const runs = [...tier.machine.view.runs.values()];
  assert.equal(atFirst, 0, "a new cluster fires nothing before the first verdicts");
  assert.deepEqual(
    runs.map(({ id, trigger, event }) => [id, trigger, event.type, event.node?.addr ?? null]),
    [
      [`${tier.index}.0`, "both", "active", null],
      [`${tier.index}.1`, "each", "state", A],
      [`${tier.index}.2`, "each", "state", B],
    ],
  );
  assert.deepEqual(runs[0]?.event.activeAddrs, [A, B]);
});

test("a throttled run waits, and later events are merged into it", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["active"], 10_000)] }),
  );
  tier.cut([[A, "unknown", "healthy"]]);
  const firstId = `${tier.index}.0`;
  tier.propose({ type: "startRun", runId: firstId });
  const startedAtMs = tier.machine.view.atMs;

  tier.atMs += 1_000;
  tier.cut([[A, "healthy", "down"]]);
  const secondId = `${tier.index}.0`;
  tier.atMs += 1_000;
  tier.cut([[A, "down", "healthy"]]);

  const [, second, ...more] = [...tier.machine.view.runs.values()];
  assert.deepEqual(more, []);
  assert.equal(second?.id, secondId);
  assert.equal(second.notBeforeMs, startedAtMs + 10_000);
  assert.deepEqual(second.event.activeAddrs, [A]);
  assert.equal(second.eventIndex, tier.index);
});

test("once a trigger has ten pending runs, a new event replaces that of the newest run with the same subject", () => {
  const tier = new Tier();
  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
  tier.configure(
    clusterOf({
      name: "web",
      nodes: [nodeOf(A), nodeOf(B)],
      triggers: [triggerOf("set", ["nodes"]), triggerOf("each", ["state"])],
    }),
  );
  tier.cut([
    [A, "unknown", "healthy"],
    [B, "unknown", "healthy"],
  ]);

  const node = { cluster: "web", addr: C };
  for (let round = 0; round < 50; round++) {
    tier.cut([[A, "healthy", "down"]]);
    tier.cut([[A, "down", "healthy"]]);
    tier.propose({ type: "addNode", node, attributes: {}, isIdempotent: false });
    tier.propose({ type: "removeNode", node, reason: "" });
  }
  tier.cut([[B, "healthy", "down"]]);

  const runs = [...tier.machine.view.runs.values()];
  const ofSet = runs.filter(({ trigger }) => trigger === "set");
  const ofEach = runs.filter(({ trigger }) => trigger === "each");
  assert.deepEqual([ofSet.length, ofEach.length], [10, 10]);
  assert.deepEqual(ofSet.at(-1)?.event.allAddrs, [A, B]);
  const newest = new Map(ofEach.map(({ event: { node } }) => [node?.addr, node?.to]));
  assert.deepEqual([newest.get(A), newest.get(B)], ["healthy", "down"]);
});

test("a finished run drops its addresses, and is pruned after a day if its cluster was removed", () => {
  const tier = new Tier();
  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["active"])] }));
  tier.cut([[A, "unknown", "healthy"]]);
  const runId = `${tier.index}.0`;
  tier.propose({ type: "startRun", runId });
  const outcome = { exitCode: 0, signal: null, outputTail: "", error: "", isSuccess: true, retryAtMs: null };
  tier.propose({ type: "finishRun", runId, ...outcome });
  const isKept = (): boolean => tier.machine.view.runs.has(runId);
  const over = tier.machine.view.runs.get(runId)?.event.activeAddrs;

  const seen: boolean[] = [];
  for (const name of ["web", "other", "other"]) {
    tier.atMs += 23 * 3_600_000;
    tier.configure(clusterOf({ name }));
    seen.push(isKept());
  }

  assert.deepEqual(over, []);
  assert.deepEqual(seen, [true, false, false]);
});

test("fewer runs are kept when their output is large, but the newest is always kept", () => {
  const tier = new Tier();
  tier.propose({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["state"])] }));
  tier.cut([[A, "unknown", "healthy"]]);
  const end = { exitCode: 1, signal: null, error: "", isSuccess: false, retryAtMs: null };

  for (let round = 0; round < 200; round++) {
    tier.cut([round % 2 === 0 ? [A, "healthy", "down"] : [A, "down", "healthy"]]);
    const runId = `${tier.index}.0`;
    tier.propose({ type: "startRun", runId });
    tier.propose({ type: "finishRun", runId, ...end, outputTail: "x".repeat(16_000) });
    assert.ok(tier.machine.view.runs.has(runId));
  }

  const size = JSON.stringify([...tier.machine.view.runs.values()]).length;
  assert.ok(size > 900_000 && size < 1_100_000, `${size} characters`);
});

test("a manual run uses the current state and ignores the throttle", () => {
  const tier = new Tier().configure(
    clusterOf({
      name: "web",
      nodes: [nodeOf(B), nodeOf(A)],
      triggers: [triggerOf("all", ["nodes", "active"], 60_000), triggerOf("each", ["state"])],
    }),
  );
  tier.cut([[A, "unknown", "healthy"]]);
  const before = tier.machine.view.runs.size;
  const runManually = (trigger: string) =>
    tier.propose({ type: "runTrigger", cluster: "web", trigger }).result;

  const answers = ["all", "each", "gone"].map((trigger) => runManually(trigger).isAccepted);

  const manualRuns = [...tier.machine.view.runs.values()].slice(before);
  assert.deepEqual(answers, [true, true, false]);
  assert.deepEqual(
    manualRuns.map(({ id, trigger, event, notBeforeMs }) => [
      id,
      trigger,
      event.type,
      notBeforeMs - event.atMs,
    ]),
    [
      [`${tier.index - 2}.0`, "all", "active", 0],
      [`${tier.index - 1}.0`, "each", "state", 0],
    ],
  );
  assert.deepEqual(manualRuns[0]?.event.activeAddrs, [A]);
  assert.deepEqual([manualRuns[1]?.event.node?.addr, manualRuns[1]?.event.node?.to], [A, "healthy"]);
});

test("a run starts once per attempt, can be retried, and finishes once", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["active"])] }),
  );
  tier.cut([[A, "unknown", "healthy"]]);
  const runId = `${tier.index}.0`;
  const start = (): boolean => tier.propose({ type: "startRun", runId }).result.isAccepted;
  const finish = (retryAtMs: number | null): boolean =>
    tier.propose({
      type: "finishRun",
      runId,
      exitCode: 1,
      signal: null,
      outputTail: "x".repeat(20_000),
      error: "exit 1",
      isSuccess: false,
      retryAtMs,
    }).result.isAccepted;

  assert.deepEqual([finish(null), start(), start(), finish(tier.atMs + 500)], [false, true, false, true]);
  const retried = tier.machine.view.runs.get(runId);
  assert.deepEqual([retried?.outcome, retried?.notBeforeMs], ["pending", tier.atMs + 500]);
  assert.deepEqual([start(), finish(null), finish(null)], [true, true, false]);
  const run = tier.machine.view.runs.get(runId);
  assert.deepEqual([run?.outcome, run?.attempts, run?.outputTail.length], ["failed", 2, 16_384]);
  assert.equal(tier.machine.view.events.at(-1)?.type, "run.finished");
});

test("pending runs fail when their trigger is removed", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["active"])] }),
  );
  tier.cut([[A, "unknown", "healthy"]]);

  tier.configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));

  assert.deepEqual(
    [...tier.machine.view.runs.values()].map(({ outcome }) => outcome),
    ["failed"],
  );
});

test("an override needs a future end time, and expiredOverlays() lists it once that time is reached", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B)] }));
  const untilMs = tier.atMs + 5_000;
  tier.overlay(A, { kind: "drain", reason: "deploy", untilMs });

  const late = tier.overlay(B, { kind: "drain", reason: "", untilMs: tier.atMs - 1 });

  assert.equal(late.result.isAccepted, false);
  assert.deepEqual(expiredOverlays(tier.machine.view, untilMs - 1), []);
  assert.deepEqual(expiredOverlays(tier.machine.view, untilMs), [
    { node: { cluster: "web", addr: A }, untilMs },
  ]);
});

test("removing an expired override does not affect one that was set in the meantime", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  const ifUntilMs = tier.atMs + 5_000;
  const end = (): ApplyResult =>
    tier.propose({ type: "setOverlay", node: { cluster: "web", addr: A }, overlay: null, ifUntilMs });
  tier.overlay(A, { kind: "maintenance", reason: "disk", untilMs: null });

  const tooLate = end();
  const kept = tier.node(A).overlay?.kind;
  tier.overlay(A, { kind: "drain", reason: "", untilMs: ifUntilMs });
  const inTime = end();

  assert.deepEqual([tooLate.result.isAccepted, kept], [false, "maintenance"]);
  assert.deepEqual([inTime.result.isAccepted, tier.node(A).overlay], [true, null]);
});

test("a lost agent can be removed, with the nodes it declared; a connected one cannot", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  const agent = { id: "a1", bootId: "b1", host: "h", zone: "z", labels: {}, version: "1", proxies: ["lb"] };
  tier.propose({ type: "agentFound", agent });
  tier.propose({
    type: "declareNodes",
    agentId: "a1",
    nodes: [{ cluster: "web", addr: B, attributes: {} }],
  });
  const delivery = { balancer: "lb", target: "a1", wantedGeneration: "1", appliedGeneration: "1", error: "" };
  tier.propose({ type: "recordDelivery", delivery });
  const remove = (agentId: string): ApplyResult => tier.propose({ type: "removeAgent", agentId });

  const connected = remove("a1");
  tier.propose({ type: "agentLost", agentId: "a1", bootId: "b1", cause: "silent" });
  const lost = remove("a1");
  const gone = remove("a1");

  assert.match(
    connected.result.isAccepted ? "" : connected.result.message,
    /it is still connected; stop it on h,/,
  );
  assert.deepEqual(
    lost.events.map(({ type, message }) => `${type}: ${message}`),
    [
      `agent.removed: Agent "a1" on h was removed with the nodes it declared: "web/${B}"`,
      `nodes: removed "${B}"`,
    ],
  );
  assert.deepEqual([...tier.machine.view.nodes.keys()], [`web/${A}`]);
  assert.deepEqual([tier.machine.view.agents.size, tier.machine.view.deliveries.size], [0, 0]);
  assert.equal(gone.result.isAccepted ? "" : gone.result.code, "NOT_FOUND");
});

test("delivery records are dropped when the load balancer changes its type", () => {
  const balancer = (type: BalancerConfig["type"]) => ({ lb: haproxyConfig({ type, name: "lb" }) });
  const tier = new Tier();
  const configure = (balancers: ReplicatedConfig["balancers"]): void =>
    void tier.propose({
      type: "applyConfig",
      source: "api",
      fileHash: "",
      ifRevision: null,
      yaml: JSON.stringify(balancers),
      config: { clusters: {}, balancers },
    });
  configure(balancer("haproxy"));
  const delivery = { wantedGeneration: "1", appliedGeneration: "1", error: "" };
  tier.propose({ type: "recordDelivery", delivery: { balancer: "lb", target: "a1", ...delivery } });

  configure({ lb: haproxyConfig({ name: "lb", algorithm: "leastconn" }) });
  assert.equal(tier.machine.view.deliveries.size, 1);
  configure(balancer("envoy"));
  assert.equal(tier.machine.view.deliveries.size, 0);
});

test("from feature level 3, a proxy that has been disconnected for an hour is pruned with the next delivery record", () => {
  const tier = new Tier();
  const recordAndList = (target: string, error: string): readonly string[] => {
    const delivery = { balancer: "lb", target, wantedGeneration: "1", appliedGeneration: "1", error };
    tier.propose({ type: "recordDelivery", delivery });
    return [...tier.machine.view.deliveries.keys()];
  };
  recordAndList("gone", NOT_CONNECTED);
  recordAndList("failed", "port in use");

  tier.atMs += PROXY_EXPIRY_MS;
  tier.propose({ type: "raiseFeatureLevel", level: 2, version: "1" });
  tier.atMs += 1;
  assert.deepEqual(recordAndList("here", ""), ["lb@gone", "lb@failed", "lb@here"]);
  tier.propose({ type: "raiseFeatureLevel", level: 3, version: "1" });
  assert.deepEqual(recordAndList("here", ""), ["lb@failed", "lb@here"]);
});

test("events report a shortage of spares and its end, and unchecked spares do not count as missing", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A), nodeOf(B, { isSpare: true })], minSpareNodes: 1 }),
  );
  const atFirst = tier.lastEvents("spares");

  tier.cut([[B, "unknown", "down"]]);
  tier.cut([[A, "unknown", "healthy"]]);
  tier.cut([[B, "down", "healthy"]]);

  assert.deepEqual(atFirst, []);
  assert.deepEqual(
    tier.lastEvents("spares").map(([, message]) => message),
    ["0 healthy spares, but min_spare_nodes is 1", "Enough healthy spares again (min_spare_nodes is 1)"],
  );
});

test("agents are found, restarted and lost; a loss of an earlier boot is ignored", () => {
  const tier = new Tier();
  const found = (bootId: string): ApplyResult =>
    tier.propose({
      type: "agentFound",
      agent: { id: "a1", bootId, host: "h", zone: "z", labels: {}, version: "1", proxies: [] },
    });
  const lost = (bootId: string): ApplyResult =>
    tier.propose({ type: "agentLost", agentId: "a1", bootId, cause: "silent" });

  const types = [found("b1"), found("b1"), found("b2"), lost("b1"), lost("b2"), lost("b2"), found("b2")].map(
    ({ events }) => events.map(({ type }) => type).join(),
  );

  assert.deepEqual(types, ["agent.found", "", "agent.found", "", "agent.lost", "", "agent.found"]);
});

test("a delivery record emits an event only when the outcome changes", () => {
  const tier = new Tier();
  const record = (wantedGeneration: string, appliedGeneration: string, error = ""): string =>
    tier
      .propose({
        type: "recordDelivery",
        delivery: { balancer: "lb", target: "h1", wantedGeneration, appliedGeneration, error },
      })
      .events.map(({ type }) => type)
      .join();

  assert.deepEqual(
    [
      record("g1", "g1"),
      record("g1", "g1"),
      record("g2", "g1", "bad"),
      record("g2", "g1", "bad"),
      record("g2", "g2"),
    ],
    ["delivery.converged", "", "delivery.failed", "", "delivery.converged"],
  );
});

test("the cluster ID can be set only once", () => {
  const tier = new Tier();

  const first = tier.propose({ type: "initialise", clusterId: "01A" });
  const second = tier.propose({ type: "initialise", clusterId: "01B" });

  assert.deepEqual([first.result.isAccepted, second.result.isAccepted], [true, false]);
  assert.equal(tier.machine.view.clusterId, "01A");
});

test("time never runs backwards, even if the proposer's clock does", () => {
  const tier = new Tier();
  tier.propose({ type: "initialise", clusterId: "01A" });
  const before = tier.machine.view.atMs;

  tier.atMs -= 60_000;
  tier.propose({ type: "initialise", clusterId: "01A" });

  assert.equal(tier.machine.view.atMs, before);
});

test("an entry from a newer version throws VERSION_UNSUPPORTED and names the entry", () => {
  const machine = new StateMachine();
  const entry = (text: string) => ({ index: 1, term: 1, payload: new TextEncoder().encode(text) });

  for (const text of ['{"v":1,"atMs":1,"by":"x","command":{"type":"teleport"}}', '{"v":2}', "\u0001"]) {
    assert.throws(() => machine.apply(entry(text)), { code: "VERSION_UNSUPPORTED", message: /log entry 1/ });
  }
});

longTest("finished runs, events and decisions are bounded", () => {
  const tier = new Tier().configure(
    clusterOf({ name: "web", nodes: [nodeOf(A)], triggers: [triggerOf("t", ["state"])] }),
  );
  tier.cut([[A, "unknown", "healthy"]]);
  for (let round = 0; round < 2_600; round++) {
    tier.cut([round % 2 === 0 ? [A, "healthy", "down"] : [A, "down", "healthy"]]);
    const runId = `${tier.index}.0`;
    tier.propose({ type: "startRun", runId });
    tier.propose({
      type: "finishRun",
      runId,
      exitCode: 0,
      signal: null,
      outputTail: "",
      error: "",
      isSuccess: true,
      retryAtMs: null,
    });
  }

  const { events, cuts, runs } = tier.machine.view;
  // The run of the first decision was never started, so it is kept in addition.
  assert.deepEqual([events.length <= 10_000, cuts.length, runs.size], [true, 2_000, 1_001]);
});

test("a node stores its resolved IP address, and a new address alone counts as a change", () => {
  const tier = new Tier().configure(clusterOf({ name: "web", nodes: [nodeOf(A)] }));
  const at = (ip: string) => {
    const { state, epoch } = tier.node(A);
    return tier.propose({
      type: "cut",
      transitions: [{ ...transition(A, state, "healthy", epoch), ip }],
    });
  };

  assert.ok(at("10.0.0.7").result.isAccepted);
  assert.ok(at("10.0.0.8").result.isAccepted);
  assert.equal(at("10.0.0.8").result.isAccepted, false);

  tier.cut([[A, "healthy", "down"]]);
  assert.equal(tier.node(A).ip, "10.0.0.8");
  assert.deepEqual(tier.lastEvents("state")[1], ["state", "healthy, now resolves to 10.0.0.8"]);
});

/** A state machine that applies each proposed command immediately. */
class Tier {
  readonly machine = new StateMachine();
  atMs = 1_000_000;
  index = 0;

  propose(command: Command): ApplyResult {
    this.index++;
    const payload = encodeCommand({ atMs: this.atMs, by: "test", command });
    return this.machine.apply({ index: this.index, term: 1, payload });
  }

  configure(cluster: ClusterConfig, source: "file" | "api" = "file"): this {
    const config = { clusters: { [cluster.name]: cluster }, balancers: {} };
    const yaml = JSON.stringify(config);
    this.propose({ type: "applyConfig", config, yaml, source, fileHash: yaml, ifRevision: null });
    return this;
  }

  cut(changes: readonly (readonly [string, NodeState, NodeState])[]): ApplyResult {
    const transitions = changes.map(([addr, from, to]) =>
      transition(addr, from, to, this.machine.view.nodes.get(`web/${addr}`)?.epoch ?? 0),
    );
    return this.propose({ type: "cut", transitions });
  }

  overlay(addr: string, overlay: Overlay | null): ApplyResult {
    return this.propose({ type: "setOverlay", node: { cluster: "web", addr }, overlay });
  }

  node(addr: string) {
    const node = this.machine.view.nodes.get(`web/${addr}`);
    assert.ok(node !== undefined, `no node ${addr}`);
    return node;
  }

  lastEvents(type: string): readonly (readonly [string, string])[] {
    const { events } = this.machine.view;
    return events.filter((event) => event.type === type).map((event) => [event.type, event.message]);
  }
}

function transition(addr: string, from: NodeState, to: NodeState, epoch: number): Transition {
  return { node: { cluster: "web", addr }, epoch, from, to, cause: "test", isConclusive: false, ballots: [] };
}
