import assert from "node:assert/strict";
import { test } from "node:test";
import { HealthCheckResponse_ServingStatus as ServingStatus } from "../../../proto/gen/grpc/health/v1/health_pb.js";
import { decodeResponse } from "./decode-response.js";

const statusOf = (hex: string): ServingStatus =>
  decodeResponse(Buffer.from(hex.replaceAll(" ", ""), "hex")).status;

test("the last status counts, and unknown fields of every wire type are skipped", () => {
  assert.equal(statusOf(""), ServingStatus.UNKNOWN);
  assert.equal(statusOf("0802 0801"), ServingStatus.SERVING);
  assert.equal(statusOf("1002 190000000000000000 0801 22020802 2d00000000"), ServingStatus.SERVING);
});

test("field 1 with another wire type is not a status", () => {
  assert.equal(statusOf("0a03 0a0801"), ServingStatus.UNKNOWN);
  assert.equal(statusOf("0802 0d01080108"), ServingStatus.NOT_SERVING);
});

for (const [what, hex] of [
  ["a length without its bytes", "0a01"],
  ["a truncated fixed-size field", "0901"],
  ["the end of a group that never began", "0c01"],
  ["a group", "0801 1314"],
  ["a status that is SERVING only in its low 32 bits", "088180808010"],
  ["a length that is zero only in its low 32 bits", "0801 128080808010"],
  ["a padded tag", "8880808000 01"],
  ["a number of eleven bytes", "0801 108080808080808080808000"],
] as const) {
  test(`a response with ${what} is invalid`, () => {
    assert.throws(() => statusOf(hex), { message: "the response is not a valid HealthCheckResponse" });
  });
}
