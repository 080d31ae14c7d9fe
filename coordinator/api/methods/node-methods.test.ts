import assert from "node:assert/strict";
import { test } from "node:test";
import type { CallContext } from "../../../common/grpc/service.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Overlay } from "../../../common/model/node.js";
import { runningModules } from "../../../test/support/running-modules.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { fakeReplica, nodeRecord } from "../../../test/support/fake-replica.js";
import type { FakeReplica } from "../../../test/support/fake-replica.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import type { ControlContext } from "../context.js";
import { nodeMethods } from "./node-methods.js";

const NODE = { cluster: "web", addr: "10.0.0.1:80" };
const KEY = `${NODE.cluster}/${NODE.addr}`;
const MAINTENANCE: Overlay = { kind: "maintenance", reason: "disk", untilMs: null };
const CALL = { caller: "test" } as CallContext;

test("a node added under another leader can be removed before that entry is applied here", async () => {
  const { methods, replica } = lagging((nodes) => nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr)));

  await methods.removeNode(removal(), CALL);

  assert.deepEqual(
    replica.proposed.map(({ type }) => type),
    ["removeNode"],
  );
});

test("removing a node that is also missing from the latest state fails with NOT_FOUND", async () => {
  const { methods, replica } = lagging(() => undefined);

  await assert.rejects(
    async () => methods.removeNode(removal(), CALL),
    (thrown) => thrown instanceof ClusterduckError && thrown.code === "NOT_FOUND",
  );

  assert.deepEqual(replica.proposed, []);
});

test("an intent is reported as unchanged only if it holds in the latest state", async () => {
  const { methods, replica } = lagging((nodes) =>
    nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr, { overlay: MAINTENANCE })),
  );
  replica.nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr));

  const response = await methods.setNodeIntent(intent("enable"), CALL);

  assert.notEqual(response.isUnchanged, true);
  assert.deepEqual(replica.proposed, [{ type: "setOverlay", node: NODE, overlay: null }]);
});

test("enable ends an ejection, and undrain does not", async () => {
  const counts = { requests: 9, failed: 9 };
  const requestFailures = {
    ...counts,
    peers: counts,
    windowMs: 1,
    phase: "ejected",
    sinceMs: 0,
    ejections: 1,
  } as const;
  const { methods, replica } = lagging((nodes) =>
    nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr, { requestFailures })),
  );

  await methods.setNodeIntent(intent("undrain"), CALL);
  await methods.setNodeIntent(intent("enable"), CALL);

  assert.deepEqual(replica.proposed, [
    { type: "setOverlay", node: NODE, overlay: null, endsPenalties: true },
  ]);
});

for (const [situation, state, rotation, ageMs, isEnded] of [
  ["held out", "healthy", { place: "out", rule: "damping" }, 0, true],
  ["still down", "down", { place: "out", rule: "state" }, 0, true],
  ["in rotation because it is needed", "healthy", { place: "in", rule: "state" }, 0, true],
  ["stable for an hour", "healthy", { place: "in", rule: "state" }, 3_600_000, false],
] as const)
  test(`enable ${isEnded ? "ends the damping of" : "leaves"} a flapping node that is ${situation}`, async () => {
    const damping = { penalty: 3_000, atMs: new VirtualClock().wallMs() - ageMs };
    const record = nodeRecord(NODE.cluster, NODE.addr, {
      state,
      damping,
      rotation: { ...rotation, sinceMs: 0 },
    });
    const { methods, replica } = lagging((nodes) => nodes.set(KEY, record));
    replica.state.featureLevel.level = FEATURE_LEVEL;

    await methods.setNodeIntent(intent("enable"), CALL);

    assert.deepEqual(
      replica.proposed.map(({ endsPenalties }) => endsPenalties),
      isEnded ? [true] : [],
    );
  });

test("undrain does not clear a different override that was set concurrently", async () => {
  const { methods, replica } = lagging((nodes) =>
    nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr, { overlay: MAINTENANCE })),
  );
  const drain: Overlay = { kind: "drain", reason: "", untilMs: null };
  replica.nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr, { overlay: drain }));

  const response = await methods.setNodeIntent(intent("undrain"), CALL);

  assert.equal(response.node?.overlay, "maintenance");
  assert.deepEqual(replica.proposed, []);
});

test("adding a node succeeds even if another caller removes it immediately", async () => {
  const { methods, replica } = lagging(() => undefined);
  const propose = replica.propose.bind(replica);
  const racing: FakeReplica = Object.assign(replica, {
    propose: async (...[command, by]: Parameters<FakeReplica["propose"]>) => {
      replica.nodes.set(KEY, nodeRecord(NODE.cluster, NODE.addr));
      const result = await propose(command, by);
      replica.nodes.delete(KEY);
      return result;
    },
  });

  const response = await methods.addNode(
    { $typeName: "clusterduck.v1.AddNodeRequest", ...nodeRequest(), isIdempotent: false, tags: [] },
    CALL,
  );

  assert.equal(response.node?.addr, NODE.addr);
  assert.equal(racing.nodes.size, 0);
});

test("the number of nodes in a cluster is limited", async () => {
  const { methods, replica } = lagging(() => undefined);
  for (let at = 0; at < 10_000; at++)
    replica.nodes.set(String(at), nodeRecord(NODE.cluster, `node-${at}:80`));

  await assert.rejects(
    async () =>
      methods.addNode(
        { $typeName: "clusterduck.v1.AddNodeRequest", ...nodeRequest(), isIdempotent: false, tags: [] },
        CALL,
      ),
    { code: "CONFLICT", message: /already has 10000 nodes/ },
  );

  assert.deepEqual(replica.proposed, []);
});

/** A replica that applies `catchUp` only at a read barrier. */
function lagging(catchUp: (nodes: FakeReplica["nodes"]) => unknown) {
  const balancer = { name: "b", clusters: [NODE.cluster] };
  const replica = Object.assign(fakeReplica([balancer as never], []), {
    readBarrier: async () => void catchUp(replica.nodes),
  });
  const context = {
    replica,
    clock: new VirtualClock(),
    knowledge: {
      evidenceOf: () => [],
      presentCauseOf: () => null,
      factsOf: () => ({}),
      warningsOf: () => [],
    },
    modules: runningModules(),
    fleet: { localAgentOf: () => null },
  } as unknown as ControlContext;
  return { methods: nodeMethods(context), replica };
}

function nodeRequest() {
  return { node: { $typeName: "clusterduck.v1.NodeRef" as const, ...NODE }, requestId: "" };
}

function removal() {
  return {
    $typeName: "clusterduck.v1.RemoveNodeRequest" as const,
    ...nodeRequest(),
    isForced: false,
    needsConfirmation: false,
  };
}

function intent(name: string) {
  return {
    $typeName: "clusterduck.v1.SetNodeIntentRequest" as const,
    ...nodeRequest(),
    intent: name,
    reason: "",
    durationMs: 0,
  };
}
