import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary, ScalarType, toBinary } from "@bufbuild/protobuf";
import type { DescField, DescMessage } from "@bufbuild/protobuf";

import {
  ConnectRequestSchema,
  ConnectResponseSchema,
  HeartbeatSchema,
} from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { ReportRequestSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { fc, runs } from "../../../test/support/properties.js";
import { tryOr } from "../../errors.js";
import { directCodec } from "./direct-codec.js";

const text = fc.oneof(
  fc.string({ unit: "grapheme", maxLength: 4 }),
  fc.constantFrom("x".repeat(200), "é".repeat(9_000)),
);
const SCALARS = new Map<ScalarType | undefined, fc.Arbitrary<unknown>>([
  [ScalarType.STRING, text],
  [ScalarType.BYTES, fc.uint8Array({ maxLength: 4 })],
  [ScalarType.BOOL, fc.boolean()],
  [
    ScalarType.DOUBLE,
    fc.oneof(
      fc.constant(0),
      fc.double({ noNaN: true }).filter((each) => each !== 0),
    ),
  ],
  [ScalarType.FLOAT, fc.integer({ min: -8, max: 40_000 }).map((each) => each / 4)],
  [ScalarType.UINT32, fc.oneof(fc.nat(200), fc.constant(2 ** 32 - 1))],
  [ScalarType.UINT64, fc.oneof(fc.bigInt(0n, 200n), fc.bigInt(0n, 2n ** 64n - 1n))],
  [undefined, fc.nat(3)],
]);

function valueOf(field: DescField): fc.Arbitrary<unknown> {
  const item =
    field.message === undefined
      ? (SCALARS.get(field.scalar) ?? fc.constant(1))
      : field.message.typeName.startsWith("google.")
        ? fc.constant({})
        : messageOf(field.message);
  if (field.fieldKind === "map")
    return fc.dictionary(fc.constantFrom("", "a", "role"), item, { noNullPrototype: true });
  return field.fieldKind === "list" ? fc.array(item, { maxLength: 3 }) : item;
}

function messageOf(desc: DescMessage): fc.Arbitrary<Record<string, unknown>> {
  const members = desc.members.map((member) => [
    member.localName,
    member.kind === "field"
      ? valueOf(member)
      : fc.oneof(
          ...member.fields.map((field) => valueOf(field).map((value) => ({ case: field.localName, value }))),
        ),
  ]);
  return fc.record(Object.fromEntries(members), { requiredKeys: [], noNullPrototype: true });
}

for (const desc of [ConnectRequestSchema, ConnectResponseSchema, ReportRequestSchema] as DescMessage[])
  test(`the direct codec agrees with the protobuf library on any ${desc.name}, also a damaged one`, () => {
    const codec = directCodec(desc);
    const property = fc.property(messageOf(desc), fc.nat(), fc.nat(255), (fields, at, value) => {
      const bytes = toBinary(desc, create(desc, fields));
      const offset = at % Math.max(1, bytes.length);
      const damaged = bytes.map((byte, index) => (index === offset ? value : byte));

      assert.deepEqual(new Uint8Array(codec.encode(fields)), bytes);
      for (const input of [
        bytes,
        damaged,
        bytes.slice(0, offset),
        new Uint8Array(Buffer.concat([bytes, bytes])),
      ])
        assert.deepEqual(
          tryOr<unknown>(() => codec.decode(input), "malformed"),
          tryOr<unknown>(() => fromBinary(desc, input), "malformed"),
        );
    });

    fc.assert(property, runs(400));
  });

test("the direct codec refuses a value that its field cannot hold", () => {
  for (const checks of [-1, 0.5, 2 ** 32])
    assert.throws(() => directCodec(HeartbeatSchema).encode({ checks }), /checks/);
});
