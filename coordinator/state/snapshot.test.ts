import assert from "node:assert/strict";
import { constants } from "node:buffer";
import { test } from "node:test";
import { longTest } from "../../test/support/effort.js";
import type { NodeState } from "../../common/model/node.js";
import { clusterOf, nodeOf, triggerOf } from "../../test/support/cluster-config.js";
import { restoreMachine, snapshotOf } from "../../test/support/snapshots.js";
import { keepLast, sizeOf } from "./bounds.js";
import { encodeCommand } from "./codec.js";
import type { Command } from "./commands.js";
import { FEATURE_LEVEL } from "./features.js";
import { StateMachine } from "./machine.js";
import type { EventRecord } from "./model.js";
import { StateDecoder, encodeState } from "./snapshot.js";
import { emptyState } from "./state.js";

longTest("a snapshot that exceeds the maximum string length is restored intact", async () => {
  // All records share one string, to save memory.
  const message = "x".repeat(constants.MAX_STRING_LENGTH / 4);
  const events = Array.from({ length: 5 }, (_, at): EventRecord => ({ ...EVENT, index: at + 1, message }));

  const machine = new StateMachine();
  await machine.load(encodeState({ ...emptyState(), clusterId: "t", events }));

  const { clusterId, events: restored } = machine.view;
  assert.equal(clusterId, "t");
  assert.deepEqual(
    restored.map(({ index, message: text }) => [index, text.length]),
    events.map(({ index }) => [index, message.length]),
  );
});

test("a snapshot may be split at any byte, and a truncated one changes nothing", async () => {
  const events = [{ ...EVENT, message: "healthy → down 🦆" }];
  const bytes = [...Buffer.concat([...encodeState({ ...emptyState(), events })])].map((byte) =>
    Buffer.of(byte),
  );
  const machine = new StateMachine();

  await assert.rejects(machine.load(bytes.slice(0, -2)), {
    code: "LOG_CORRUPT",
    message: /truncated after 1 record$/,
  });
  assert.equal(machine.view.events.length, 0);
  await machine.load(bytes);
  assert.deepEqual(machine.view.events, events);
});

longTest("runs created by a mass failure share their address lists in a snapshot", () => {
  const machine = new StateMachine();
  const apply = (command: Command): void => {
    const payload = encodeCommand({ atMs: 1, by: "test", command });
    machine.apply({ index: machine.view.index + 1, term: 1, payload });
  };
  const nodes = Array.from({ length: 1_000 }, (_, at) => nodeOf(`10.0.${at >> 8}.${at & 255}:80`));
  const web = clusterOf({ name: "web", nodes, triggers: [triggerOf("each", ["state"])] });
  const change = (from: NodeState, to: NodeState, changed = nodes): void => {
    const transitions = changed.map(({ addr }) => {
      const node = { cluster: "web", addr };
      return { node, epoch: 2, from, to, cause: "", isConclusive: false, ballots: [] };
    });
    apply({ type: "cut", transitions });
  };
  apply({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "1" });
  const config = { clusters: { web }, balancers: {} };
  apply({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
  change("unknown", "healthy");
  change(
    "healthy",
    "down",
    nodes.filter((_, at) => at % 2 === 0),
  );

  const bytes = snapshotOf(machine);
  const restored = restoreMachine(bytes);

  assert.equal(machine.view.runs.size, 1_000);
  assert.ok(bytes.length < 3_000_000, `${bytes.length} bytes`);
  assert.deepEqual([...restored.view.runs], [...machine.view.runs]);
  assert.deepEqual(snapshotOf(restored), bytes);
});

test("keepLast() keeps the newest items that fit the count and size limits", () => {
  const record = (size: number): string => "x".repeat(size);
  const list = [record(50), record(10), record(10), record(10)];

  keepLast(list, 10, 100);
  const all = list.length;
  list.push(record(20));
  keepLast(list, 10, 100);
  const fitting = list.map((each) => each.length);
  const lost = keepLast(list, 2, 100);
  const newest = list.map((each) => each.length);
  list.push(record(200));
  keepLast(list, 10, 100);

  assert.equal(all, 4);
  assert.equal(lost?.length, 10);
  assert.deepEqual(fitting, [10, 10, 10, 20]);
  assert.deepEqual(newest, [10, 20]);
  assert.deepEqual(
    list.map((each) => each.length),
    [200],
  );
});

test("sizeOf() is close to the length of the record's JSON", () => {
  const record = {
    ...EVENT,
    message: "web is gone",
    data: { active: ["10.0.0.1:80", "10.0.0.2:80"], bad: 2 },
  };

  const ratio = sizeOf(record) / JSON.stringify(record).length;

  assert.ok(ratio > 0.8 && ratio < 1.25, `${ratio}`);
});

const EVENT: EventRecord = {
  index: 1,
  term: 1,
  ordinal: 0,
  type: "nodes",
  atMs: 1,
  cluster: "web",
  addr: "",
  message: "",
  data: {},
};

test("a newer format or an unknown record type asks for an upgrade, and is not reported as corruption", () => {
  const [header = ""] = Buffer.concat([...encodeState(emptyState())])
    .toString()
    .split("\n");

  for (const [text, message] of [
    [header.replace('"version":1', '"version":2'), /format version 2/],
    [`${header}\n["future","key",{}]`, /record type "future" is unknown/],
  ] as const)
    assert.throws(() => new StateDecoder().write(Buffer.from(`${text}\n`)), {
      code: "VERSION_UNSUPPORTED",
      message,
      hint: /Upgrade/,
    });
});
