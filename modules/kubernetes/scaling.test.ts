import assert from "node:assert/strict";
import { test } from "node:test";

import { silentLogger } from "../../common/logging/logger.js";
import { ScriptedState } from "../../test/support/scripted-state.js";
import { planScaleDown } from "./coordinator-scaling.js";
import { podAt } from "./pods.js";
import { serverScaling } from "./server-scaling.js";

const SET = { name: "set", namespace: "shop" };
const scaleOf = (replicas) => ({ metadata: SET, spec: { replicas } });
const addrOf = (ordinal) => `set-${ordinal}.set.shop.svc.test:1`;

test("only pods of this StatefulSet and namespace are recognized", () => {
  const others = ["set-1.set.other.svc:1", "set-1-0.test:1", "set-01:1", "offset-1:1", "unix:/set-1", ""];

  assert.deepEqual([podAt(SET, addrOf(12), null), podAt(SET, "[::1]:1", "set-3")], ["set-12", "set-3"]);
  for (const addr of others) assert.equal(podAt(SET, addr, "set-1"), null, addr);
});

/** Three pods, of which `gone` have disappeared. Their agents have too, unless `lost` differs. */
function servers({ gone, lost = gone, primary = 0, ordinals = [0, 1, 2] }) {
  const script = new ScriptedState(
    `{cache: {type: redis, failover: auto, agents: ["set-*"], health_checks: [{type: info}]}}`,
  );
  for (const ordinal of ordinals) {
    const [id, addr] = [`set-${ordinal}`, addrOf(ordinal)];
    script
      .apply({
        type: "agentFound",
        agent: { id, bootId: "b", host: id, zone: "", labels: {}, version: "", proxies: [] },
      })
      .apply({ type: "declareNodes", agentId: id, nodes: [{ cluster: "cache", addr, attributes: {} }] })
      .decide(`cache/${addr}`, "healthy", { role: ordinal === primary ? "primary" : "replica" });
  }
  if (primary !== null) script.beginFailover("cache", null, addrOf(primary)).endFailover();
  for (const ordinal of gone) script.decide(`cache/${addrOf(ordinal)}`, "down");
  for (const ordinal of lost)
    script.apply({ type: "agentLost", agentId: `set-${ordinal}`, bootId: "b", cause: "" });
  const replica = {
    state: script.state,
    propose: async (command) => (script.apply(command), { result: { isAccepted: true } }),
  };
  const reconcile = async (get) => {
    await serverScaling(
      { cluster: "cache", statefulSet: "set" },
      { api: { get }, replica, confirmLeadership: async () => {}, logger: silentLogger },
    ).reconcile();
    return [...script.state.agents.keys()];
  };
  return { script, reconcile, scale: (replicas) => reconcile(async () => scaleOf(replicas)) };
}

test("a scale-down removes the deleted servers, and leaves no incident", async () => {
  const { script, scale } = servers({ gone: [1, 2] });
  script.at(4_000);

  assert.deepEqual(await scale(1), ["set-0"]);

  script.at(3_600_000).override(`cache/${addrOf(0)}`, null);
  assert.deepEqual([script.state.nodes.size, script.state.incidents.size], [1, 0]);
});

test("a server stays unless it is beyond the scale, gone, and not needed", async () => {
  for (const [why, setup, replicas] of [
    ["within the scale", { gone: [2] }, 3],
    ["scaled to 0", { gone: [1, 2] }, 0],
    ["its agent runs", { gone: [2], lost: [] }, 2],
    ["Redis runs", { gone: [], lost: [2] }, 2],
    ["the primary is down", { gone: [0, 2] }, 2],
    ["no primary is chosen yet", { gone: [2], primary: null }, 2],
    ["ordinals start at 5", { gone: [7], ordinals: [5, 6, 7], primary: 5 }, 3],
  ])
    assert.equal((await servers(setup).scale(replicas)).length, 3, why);
});

test("a deleted primary and an API error are reported, and remove nothing", async () => {
  const [withPrimary, withError] = [servers({ gone: [2], primary: 2 }), servers({ gone: [2] })];

  await assert.rejects(withPrimary.scale(2), /deleted the primary/);
  await assert.rejects(
    withError.reconcile(() => Promise.reject(new Error("not found"))),
    /not found/,
  );

  for (const { script } of [withPrimary, withError]) assert.equal(script.state.nodes.size, 3);
});

test("a coordinator is removed when it is gone, or earlier if the quorum would go with it", () => {
  const plan = (from, to, gone = [], leader = 0) => {
    const members = Array.from({ length: from }, (_, at) => ({
      id: `c${at}`,
      address: addrOf(at),
      role: "voter",
      silentMs: gone.includes(at) ? 5_000 : 0,
    }));
    return planScaleDown(members, `c${leader}`, scaleOf(to));
  };

  assert.deepEqual(plan(5, 3, [1, 4]), { kind: "remove", id: "c4" });
  assert.deepEqual(plan(3, 1), { kind: "remove", id: "c1" });
  assert.deepEqual(plan(3, 1, [], 2), { kind: "transfer", id: "c0" });
  assert.deepEqual(
    [plan(5, 3), plan(3, 3, [2]), plan(3, 0, [2]), plan(3, 1, [0], 1)],
    [null, null, null, null],
  );
});
