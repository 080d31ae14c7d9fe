import assert from "node:assert/strict";
import { test } from "node:test";
import { clusterOf } from "../../test/support/cluster-config.js";
import { longTest } from "../../test/support/effort.js";
import { restoreMachine, snapshotOf } from "../../test/support/snapshots.js";
import { MAX_REQUESTS, REQUEST_TTL_MS } from "./bounds.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { StateMachine } from "./machine.js";

const node = { cluster: "web", addr: "10.0.0.1:80" };
const add: Command = { type: "addNode", node, attributes: {}, isIdempotent: false };
const remove: Command = { type: "removeNode", node, reason: "" };

test("a request's result and resulting node survive the node's removal and a snapshot", () => {
  const { machine, propose } = tier();
  const first = propose(add, "r1");
  propose(remove, "r2");

  const restored = restoreMachine(snapshotOf(machine));

  const { index, node: made, result } = restored.view.requests.get("r1") ?? {};
  assert.deepEqual([index, made?.addr, result], [first.position.index, node.addr, { isAccepted: true }]);
  assert.deepEqual(snapshotOf(restored), snapshotOf(machine));
  assert.equal(propose(add, "r1").result.isAccepted, true);
  assert.equal(machine.view.nodes.size, 0);
});

test("request records omit node attributes, which would bloat memory and snapshots", () => {
  const { machine, propose } = tier();
  const attributes = { note: "x".repeat(10_000) };
  for (let at = 0; at < 20; at++) {
    propose({ ...add, attributes }, `add-${at}`);
    propose(remove, `remove-${at}`);
  }

  assert.ok(snapshotOf(machine).length < 30_000, `${snapshotOf(machine).length} bytes`);
});

test("a rejected request stays rejected when it is retried", () => {
  const { machine, propose } = tier();
  const refusal = propose(remove, "r1").result;
  propose(add);

  assert.equal(refusal.isAccepted, false);
  assert.deepEqual(propose(remove, "r1").result, refusal);
  assert.equal(machine.view.nodes.size, 1);
});

test("reusing a request ID for another change is rejected, and the first change keeps its result", () => {
  const { propose } = tier();
  const { position } = propose(add, "r1");

  assert.deepEqual(propose(remove, "r1").result, {
    isAccepted: false,
    code: "CONFLICT",
    message: `Request ID "r1" was already used for another change (addNode at index ${position.index}): use a new ID for each change`,
  });
  assert.equal(propose(add, "r1").result.isAccepted, true);
});

test("closing a request rejects it if it arrives later, but keeps its result if it was already applied", () => {
  const { machine, propose } = tier();
  propose(add);
  propose({ type: "closeRequest" }, "r1");

  assert.match(JSON.stringify(propose(remove, "r1").result), /"CONFLICT".*was already rejected/);
  assert.equal(machine.view.nodes.size, 1);

  propose(remove, "r2");
  propose({ type: "closeRequest" }, "r2");
  assert.equal(propose(remove, "r2").result.isAccepted, true);
});

test("results expire by the timestamps of the log", () => {
  const { machine, propose } = tier();
  propose(add, "r1", 0);
  propose(remove, "r2", REQUEST_TTL_MS - 1);
  assert.equal(machine.view.requests.has("r1"), true);
  // A timestamp in the past does not move the state's time back.
  propose(remove, "r3", 1);
  propose(remove, "r4", REQUEST_TTL_MS);

  assert.deepEqual([...machine.view.requests.keys()], ["r2", "r3", "r4"]);
});

longTest("the number of stored results is bounded, and the oldest are evicted first", () => {
  const { machine, propose } = tier();
  for (let at = 0; at <= MAX_REQUESTS; at++) propose(remove, `r${at}`);

  const { requests } = machine.view;
  assert.deepEqual([requests.size, requests.has("r0"), requests.has("r1")], [MAX_REQUESTS, false, true]);
});

function tier() {
  const machine = new StateMachine();
  const propose = (command: Command, requestId?: string, afterMs = 0) => {
    const stamped = { atMs: 1_000_000 + afterMs, by: "test", command };
    const payload = encodeCommand(requestId === undefined ? stamped : { ...stamped, requestId });
    return machine.apply({ index: machine.view.index + 1, term: 1, payload });
  };
  const config = { clusters: { web: clusterOf({ name: "web" }) }, balancers: {} };
  propose({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
  return { machine, propose };
}
