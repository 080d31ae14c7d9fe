import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ConnectRequestSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import {
  ExplainClusterResponseSchema,
  NodeSchema,
  ProxyDeliverySchema,
  RunSchema,
  SaveSnapshotResponseSchema,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import { NodeState, NodeStateSchema, OutcomeSchema } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { enumWord } from "./enums.js";
import { toPlain } from "./plain.js";

test("toPlain() converts enums, integers, times and Structs, and includes every field", () => {
  const node = create(NodeSchema, {
    cluster: "web",
    state: NodeState.HEALTHY,
    since: timestampFromMs(1_700_000_000_123),
    cutIndex: 42n,
    attributes: { weight: 3, backup: true },
    facts: { role: "master" },
  });

  assert.deepEqual(toPlain(NodeSchema, node), {
    cluster: "web",
    addr: "",
    state: "healthy",
    cause: "",
    since: "2023-11-14T22:13:20.123Z",
    cutIndex: 42,
    active: false,
    overlay: "",
    overlayReason: "",
    overlayUntil: null,
    reads: "",
    requestFailures: null,
    role: "",
    roleNote: "",
    routedRole: "",
    rotation: "",
    rotationReason: "",
    rotationRule: "",
    rotationSince: null,
    rotationUntil: null,
    source: "",
    attributes: { weight: 3, backup: true },
    facts: { role: "master" },
    warnings: [],
    tags: [],
    latencyMs: 0,
    agent: "",
  });
});

test("toPlain() keeps integers beyond 2^53 exact, as text", () => {
  const node = create(NodeSchema, { cutIndex: 2n ** 53n + 1n, attributes: { a: [1, null, { b: "c" }] } });

  const plain = toPlain(NodeSchema, node);

  assert.equal(plain["cutIndex"], "9007199254740993");
  assert.deepEqual(plain["attributes"], { a: [1, null, { b: "c" }] });
});

test("toPlain() writes an event as a CloudEvent, also within another message", () => {
  const at = timestampFromMs(1_700_000_000_123);
  const event = { index: 7n, ordinal: 1, type: "config", at, message: "taken", data: { revision: 7 } };

  const plain = toPlain(
    ExplainClusterResponseSchema,
    create(ExplainClusterResponseSchema, { events: [event] }),
  );

  assert.deepEqual(plain["events"], [
    {
      specversion: "1.0",
      id: "7.1",
      source: "/clusterduck",
      type: "config",
      time: "2023-11-14T22:13:20.123Z",
      datacontenttype: "application/json",
      data: { revision: 7, message: "taken" },
    },
  ]);
});

test("toPlain() distinguishes an absent optional value from zero, and writes bytes in base64", () => {
  assert.equal(toPlain(RunSchema, create(RunSchema))["exitCode"], null);
  assert.equal(toPlain(RunSchema, create(RunSchema, { exitCode: 0 }))["exitCode"], 0);
  const chunk = create(SaveSnapshotResponseSchema, { chunk: new Uint8Array([1, 2, 3]) });
  assert.deepEqual(toPlain(SaveSnapshotResponseSchema, chunk), { chunk: "AQID" });
});

test("toPlain() includes only the set member of a oneof", () => {
  const request = create(ConnectRequestSchema, { message: { case: "heartbeat", value: { sequence: 1n } } });

  assert.deepEqual(Object.keys(toPlain(ConnectRequestSchema, request)), ["heartbeat"]);
  assert.deepEqual(toPlain(ConnectRequestSchema, create(ConnectRequestSchema)), {});
});

test("an enum value is named without its prefix, and an unknown one by its number", () => {
  const outcomes = [1, 2, 3, 4].map((number) => enumWord(OutcomeSchema, number));

  assert.deepEqual(outcomes, ["passed", "degraded", "failed", "inconclusive"]);
  assert.equal(enumWord(NodeStateSchema, 99), "99");
});

test("toPlain() repeats a proxy's generations under their former names", () => {
  const plain = toPlain(
    ProxyDeliverySchema,
    create(ProxyDeliverySchema, { acknowledged: "a1", observed: "b2" }),
  );

  assert.deepEqual([plain["acknowledged"], plain["appliedGeneration"]], ["a1", "a1"]);
  assert.deepEqual([plain["observed"], plain["observedGeneration"]], ["b2", "b2"]);
});
