import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import { FoundingViewSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { FoundingView } from "./bootstrap-protocol.js";
import { decodeView, encodeView } from "./introduction.js";

const viewOf = (address: string): FoundingView => {
  const self = { id: "c1", address, diskId: "d1" };
  return { self, expect: 3, known: [self], promised: [self], clusterId: "", members: [] };
};
const roundTrip = (address: string): FoundingView =>
  decodeView(create(FoundingViewSchema, encodeView(viewOf(address), "1")));

test("a founder's address is normalized", () => {
  assert.deepEqual(roundTrip("[0:0:0::1]:9910"), viewOf("[::1]:9910"));
  assert.deepEqual(roundTrip("Host-A:9910"), viewOf("host-a:9910"));
});

test("an invalid founder address is refused with the expected format", () => {
  assert.throws(() => roundTrip("c1.example"), {
    code: "INVALID_ARGUMENT",
    message: /Invalid address "c1.example": expected host:port/,
  });
});
