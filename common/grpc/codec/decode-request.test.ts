import assert from "node:assert/strict";
import { test } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import type { DescMessage } from "@bufbuild/protobuf";
import { ConnectRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import {
  CreateAccessTokenRequestSchema,
  GetStatusRequestSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { IntroduceRequestSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { DeltaDiscoveryRequestSchema } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import { longTest } from "../../../test/support/effort.js";
import { decodeRequest } from "./decode-request.js";

/** The bytes of repeated content in each request. Lengths are encoded as four-byte varints. */
const SIZE = 4_000_000;
const fieldOf = (tag: number, content: Buffer): Buffer => {
  const length = Array.from(
    { length: 4 },
    (_, at) => ((content.length >> (7 * at)) & 0x7f) | (at < 3 ? 0x80 : 0),
  );
  return Buffer.concat([Buffer.from([tag, ...length]), content]);
};
const many = (...unit: readonly number[]): Buffer => Buffer.alloc(SIZE, Buffer.from(unit));

for (const [what, desc, bytes] of [
  ["empty observations", ConnectRequestSchema, fieldOf(0x12, many(0x12, 0))],
  ["numbers", ConnectRequestSchema, fieldOf(0x12, fieldOf(0x22, fieldOf(0x0a, many(1))))],
  ["names", CreateAccessTokenRequestSchema, fieldOf(0x12, many(0x12, 0))],
  ["entries of a map", DeltaDiscoveryRequestSchema, many(0x2a, 0)],
  ["unknown fields", GetStatusRequestSchema, many(0x78, 1)],
  ["coordinators", IntroduceRequestSchema, fieldOf(0x0a, many(0x1a, 0))],
] as const satisfies readonly (readonly [string, DescMessage, Buffer])[]) {
  test(`decodeRequest() refuses millions of ${what} before it decodes them`, () => {
    assert.throws(() => decodeRequest(desc, bytes), {
      code: "INVALID_ARGUMENT",
      message: /has more than 100000 fields/,
    });
  });
}

longTest("decodeRequest() accepts 10,000 nodes with attributes, and long strings", () => {
  const nodes = Array.from({ length: 10_000 }, (_, at) => ({
    node: { cluster: "web", addr: `10.0.${at >> 8}.${at & 255}:8080` },
    attributes: { comment: "rack 7" },
  }));
  const message = create(ConnectRequestSchema, {
    message: { case: "hello", value: { agentId: "a1", host: "h".repeat(SIZE), nodes } },
  });

  assert.deepEqual(decodeRequest(ConnectRequestSchema, toBinary(ConnectRequestSchema, message)), message);
});
