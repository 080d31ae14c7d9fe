import assert from "node:assert/strict";
import { test } from "node:test";

import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logging/logger.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { SINCE } from "../state/features.js";
import { Declarations } from "./declarations.js";

const NODE = { cluster: "web", addr: "10.0.0.1:80", attributes: {} };
const A1 = { id: "a1", isCertified: true };
const configOf = (text: string) => parseConfigText(text, "clusterduck.yaml", {}).replicated;

async function setUp() {
  const clock = new VirtualClock();
  const replica = machineReplica(clock);
  const apply = (yaml: string) =>
    replica.propose(
      { type: "applyConfig", config: configOf(yaml), yaml, source: "api", fileHash: "", ifRevision: null },
      "api:test",
    );
  await apply("clusters: {other: {type: http}}");
  const leadership = () => ({ leaderId: "c1", term: 1, isLeader: true });
  const declarations = new Declarations({ replica, log: { leadership }, clock, logger: silentLogger });
  const settled = () => new Promise((resolve) => setImmediate(resolve));
  const addrs = async () => {
    await settled();
    return [...replica.state.nodes.keys()];
  };
  return { replica, apply, declarations, addrs };
}

test("a declared node is added whenever its cluster is added", async () => {
  const { apply, declarations, addrs } = await setUp();

  declarations.declare(A1, { nodes: [NODE] });
  assert.deepEqual(await addrs(), []);
  assert.deepEqual(declarations.waitingOf("a1"), [{ ...NODE, obstacle: "noCluster" }]);

  await apply("clusters: {web: {type: http}}");
  assert.deepEqual(await addrs(), ["web/10.0.0.1:80"]);
  assert.deepEqual(declarations.waitingOf("a1"), []);

  await apply("clusters: {}");
  assert.deepEqual(await addrs(), []);
  await apply("clusters: {web: {type: http}}");
  assert.deepEqual(await addrs(), ["web/10.0.0.1:80"]);
});

test("a declared node survives its removal from the file, but stays removed after an operator removes it", async () => {
  const { replica, apply, declarations, addrs } = await setUp();
  await apply("clusters: {web: {type: http, nodes: ['10.0.0.1:80']}}");
  declarations.declare(A1, { nodes: [NODE] });

  await apply("clusters: {web: {type: http}}");
  assert.deepEqual(await addrs(), ["web/10.0.0.1:80"]);

  await replica.propose({ type: "removeNode", node: NODE, reason: "" }, "api:test");
  await apply("clusters: {web: {type: http, min_active_nodes: 1}}");
  assert.deepEqual(await addrs(), []);
});

test("a partial declaration keeps the nodes from before it, and withdraws only its own", async () => {
  const { apply, declarations, addrs } = await setUp();
  const other = { ...NODE, addr: "10.0.0.2:80" };
  await apply("clusters: {web: {type: http}}");
  declarations.declare(A1, { nodes: [NODE] });
  await addrs();

  declarations.declare(A1, { nodes: [other], isPartial: true });
  assert.deepEqual(await addrs(), ["web/10.0.0.1:80", "web/10.0.0.2:80"]);

  declarations.declare(A1, { nodes: [], isPartial: true });
  declarations.declare(A1, { nodes: [], isPartial: true });
  assert.deepEqual(await addrs(), ["web/10.0.0.1:80"]);

  declarations.declare(A1, { nodes: [] });
  assert.deepEqual(await addrs(), []);
});

test("a new leader does not commit the outdated declaration of an agent that is not connected to it", async () => {
  const { replica, apply, declarations, addrs } = await setUp();
  await apply("clusters: {web: {type: http}}");
  declarations.declare(A1, { nodes: [NODE] });
  await addrs();
  const replacement = { ...NODE, addr: "10.0.0.2:80" };
  await replica.propose({ type: "declareNodes", agentId: "a1", nodes: [replacement] }, "agent:a1");

  declarations.commitConnected([{ id: "a1", isConnected: false }]);
  assert.deepEqual(await addrs(), ["web/10.0.0.2:80"]);

  declarations.commitConnected([{ id: "a1", isConnected: true }]);
  assert.deepEqual(await addrs(), ["web/10.0.0.1:80"]);
});

test("declared tags wait for the feature level, and changing them keeps the node and causes no event", async () => {
  const { replica, apply, declarations, addrs } = await setUp();
  await apply("clusters: {web: {type: http}}");
  const committed = async () => replica.state.nodes.get((await addrs())[0] ?? "");

  declarations.declare(A1, { nodes: [{ ...NODE, tags: ["v1"] }] });
  const untagged = await committed();
  assert.deepEqual([untagged?.addr, untagged?.tags], [NODE.addr, undefined]);

  await replica.propose({ type: "raiseFeatureLevel", level: SINCE.tags, version: "1" }, "test");
  assert.deepEqual((await committed())?.tags, ["v1"]);

  const [before, events] = [await committed(), replica.state.events.length];
  declarations.declare(A1, { nodes: [{ ...NODE, tags: ["v2"] }] });
  assert.deepEqual(await committed(), { ...before, tags: ["v2"] });
  declarations.declare(A1, { nodes: [], isPartial: true });
  assert.deepEqual((await committed())?.tags, ["v2"]);
  declarations.declare(A1, { nodes: [NODE] });
  assert.equal((await committed())?.tags, undefined);
  assert.equal(replica.state.events.length, events);
});

test("a stop is stored once all coordinators know it, outlasts an unreadable source, and ends with a start", async () => {
  const { replica, apply, declarations, addrs } = await setUp();
  const isStopped = async () => replica.state.nodes.get((await addrs()).join())?.isStopped;
  await apply("clusters: {web: {type: http}}");

  declarations.declare(A1, { nodes: [{ ...NODE, isStopped: true }] });
  assert.equal(await isStopped(), undefined);
  await replica.propose(
    { type: "raiseFeatureLevel", level: SINCE.stoppedContainers, version: "1" },
    "leader",
  );
  assert.equal(await isStopped(), true);
  declarations.declare(A1, { nodes: [], isPartial: true });
  assert.equal(await isStopped(), true);
  declarations.declare(A1, { nodes: [NODE] });
  assert.equal(await isStopped(), undefined);
});

test("a stopped container takes over the node of a lost agent only on the same host", async () => {
  const { replica, apply, declarations, addrs } = await setUp();
  const owner = async () => replica.state.nodes.get((await addrs()).join())?.declaredBy;
  await apply("clusters: {web: {type: http}}");
  for (const [id, host] of Object.entries({ a1: "one", renamed: "one", other: "two" })) {
    const agent = { id, host, bootId: "b", zone: "", labels: {}, version: "1", proxies: [] };
    await replica.propose({ type: "agentFound", agent }, "leader");
  }
  declarations.declare(A1, { nodes: [NODE] });
  await replica.propose({ type: "agentLost", agentId: "a1", bootId: "b", cause: "" }, "leader");

  declarations.declare({ ...A1, id: "other" }, { nodes: [{ ...NODE, isStopped: true }] });
  assert.equal(await owner(), "a1");
  assert.deepEqual(declarations.waitingOf("other"), []);
  declarations.declare({ ...A1, id: "renamed" }, { nodes: [{ ...NODE, isStopped: true }] });
  assert.equal(await owner(), "renamed");
});
