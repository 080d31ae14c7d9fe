import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../../common/config/load.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef, Overlay } from "../../../common/model/node.js";
import { restoreMachine, snapshotOf } from "../../../test/support/snapshots.js";
import { nodeChores } from "../../decide/housekeeping.js";
import { encodeCommand } from "../codec.js";
import type { Command } from "../commands.js";
import { FEATURE_LEVEL, SINCE } from "../features.js";
import { StateMachine } from "../machine.js";

const web = (addr: string): NodeRef => ({ cluster: "web", addr });
const cache = (addr: string): NodeRef => ({ cluster: "cache", addr });
const HOST_A = [web("a:1"), web("a:2"), cache("a:3")];

test("a host drain waits for a switchover of its primaries, and undraining removes only its own overrides", () => {
  const { apply, machine, overlays } = tier();
  const disabled: Overlay = { kind: "disabled", reason: "broken", untilMs: null };
  apply({ type: "setOverlay", node: web("a:2"), overlay: disabled });

  apply(drainOf("a", HOST_A));
  assert.deepEqual(overlays(), { "web/a:1": "drain", "web/a:2": "disabled" });
  assert.deepEqual(machine.view.agents.get("a")?.drain?.waiting, { "cache/a:3": "" });

  // The agent restarts and declares a new server.
  apply(agentOf("a", "b2"));
  apply({ type: "declareNodes", agentId: "a", nodes: [{ ...web("a:9"), attributes: {} }] });
  apply({ type: "noteHandOver", agentId: "a", node: cache("a:3"), problem: "late" });
  assert.deepEqual(machine.view.agents.get("a")?.drain?.waiting, { "cache/a:3": "late" });
  apply({ type: "noteHandOver", agentId: "a", node: cache("a:3"), problem: "" });
  const all = { "cache/a:3": "drain", "web/a:1": "drain", "web/a:2": "disabled", "web/a:9": "drain" };
  assert.deepEqual(overlays(), all);

  const restored = restoreMachine(snapshotOf(machine));
  assert.deepEqual(restored.view.agents.get("a"), machine.view.agents.get("a"));
  apply({ type: "setOverlay", node: web("a:1"), overlay: null });
  apply({ type: "setOverlay", node: web("a:1"), overlay: { ...disabled, kind: "drain" } });
  apply({ type: "undrainAgent", agentId: "a" });
  assert.deepEqual(overlays(), { "web/a:1": "drain", "web/a:2": "disabled" });
  assert.equal(machine.view.agents.get("a")?.drain, undefined);
});

test("draining the last node of a cluster requires force, even if two hosts are drained together", () => {
  const { propose, apply, overlays } = tier();
  apply(drainOf("a", HOST_A));

  const refused = propose(drainOf("b", [web("b:1"), cache("b:3")]));

  assert.ok(!refused.isAccepted);
  assert.match(
    refused.message,
    /^Cannot drain agent "b": cluster "web" would have no nodes in rotation without b:1; /,
  );
  // The current primary is on a drained host too.
  assert.match(refused.message, /cluster "cache" would have no nodes in rotation without b:3$/);
  apply({ ...drainOf("b", [web("b:1"), cache("b:3")]), isForced: true });
  assert.deepEqual(Object.keys(overlays()), ["cache/b:3", "web/a:1", "web/a:2", "web/b:1"]);
});

test("a drain is rejected if no replica on another host can replace the primary", () => {
  const { propose, apply } = tier();
  apply({ type: "setOverlay", node: cache("b:3"), overlay: { kind: "disabled", reason: "", untilMs: null } });

  const refused = propose(drainOf("a", HOST_A));

  assert.match(
    refused.isAccepted ? "" : refused.message,
    /"cache" would have no primary: no replica on another host can take over from a:3/,
  );
});

test("nodes with weight 0 cannot replace those of a drained host, except in an older log", () => {
  const { propose, apply, machine } = tier(0);

  const refused = propose(drainOf("a", HOST_A));

  assert.match(
    refused.isAccepted ? "" : refused.message,
    /rotation without a:1, a:2; .* rotation without a:3$/,
  );
  apply({ ...drainOf("a", HOST_A), isForced: true });
  assert.deepEqual(machine.view.agents.get("a")?.drain?.waiting, { "cache/a:3": "" });
  tier(0).apply(drainOf("b", [web("b:1"), cache("b:3")]));
  tier(0, SINCE.weightedDrains - 1).apply(drainOf("a", HOST_A));
});

test("an expired host drain is removed from all nodes in one entry", () => {
  const { apply, machine, overlays } = tier();
  apply({ ...drainOf("a", HOST_A), untilMs: 5_000 });
  assert.deepEqual(nodeChores(machine.view, 4_999), []);

  const chores = nodeChores(machine.view, 5_000).map(({ command }) => command);

  assert.deepEqual(chores, [{ type: "undrainAgent", agentId: "a", ifUntilMs: 5_000 }]);
  for (const chore of chores) apply(chore);
  assert.deepEqual(overlays(), {});
});

test("the drained nodes of a removed agent stay drained, and expire like other overrides", () => {
  const { apply, machine, overlays } = tier();
  apply({ ...drainOf("a", HOST_A), untilMs: 5_000 });
  apply({ type: "agentLost", agentId: "a", bootId: "b1", cause: "" });
  apply({ type: "removeAgent", agentId: "a" });
  assert.deepEqual(Object.keys(overlays()), ["web/a:1", "web/a:2"]);

  for (const { command } of nodeChores(machine.view, 5_000)) apply(command);

  assert.deepEqual(overlays(), {});
});

function drainOf(agentId: string, nodes: readonly NodeRef[]) {
  return { type: "drainAgent", agentId, nodes, reason: "disk", untilMs: null, isForced: false } as const;
}

function agentOf(id: string, bootId = "b1"): Command {
  const agent = { id, bootId, host: `host-${id}`, zone: "", labels: {}, version: "1", proxies: [] };
  return { type: "agentFound", agent };
}

/** Two hosts with only healthy nodes. cache/a:3 is the primary. */
function tier(weightOfB = 1, level: number = FEATURE_LEVEL) {
  const machine = new StateMachine();
  const propose = (command: Command) => {
    const payload = encodeCommand({ atMs: 1_000, by: "api:ann", command });
    return machine.apply({ index: machine.view.index + 1, term: 1, payload }).result;
  };
  const apply = (command: Command): void => assert.deepEqual(propose(command), { isAccepted: true });
  const yaml = `clusters:
  web: {type: http, nodes: ["a:1", "a:2", {addr: "b:1", weight: ${weightOfB}}], health_checks: [{type: http}]}
  cache: {type: redis, failover: manual, nodes: ["a:3", {addr: "b:3", weight: ${weightOfB}}], health_checks: [{type: info}]}`;
  const config = parseConfigText(yaml, "test.yaml", {}).replicated;
  apply({ type: "raiseFeatureLevel", level, version: "1" });
  apply({ type: "applyConfig", config, yaml, source: "api", fileHash: "", ifRevision: null });
  for (const id of ["a", "b"]) apply(agentOf(id));
  const transitions = [...machine.view.nodes.values()].map(({ cluster, addr, epoch }) => ({
    node: { cluster, addr },
    epoch,
    from: "unknown" as const,
    to: "healthy" as const,
    cause: "",
    isConclusive: false,
    ballots: [],
    ...(cluster === "cache" ? { role: addr === "a:3" ? ("primary" as const) : ("replica" as const) } : {}),
  }));
  apply({ type: "cut", transitions });
  const overlays = () =>
    Object.fromEntries(
      [...machine.view.nodes.values()]
        .flatMap((node) => (node.overlay === null ? [] : [[nodeKey(node), node.overlay.kind] as const]))
        .sort(([left], [right]) => (left < right ? -1 : 1)),
    );
  return { machine, propose, apply, overlays };
}
