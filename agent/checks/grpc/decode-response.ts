import { create } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import {
  HealthCheckResponse_ServingStatus,
  HealthCheckResponseSchema,
  type HealthCheckResponse,
} from "../../../proto/gen/grpc/health/v1/health_pb.js";

/** Enough for tags, lengths and statuses. The reader would drop the high bits of a longer number. */
const VARINT_BYTES_MAX = 4;

/** @throws Error, which grpc-js reports as INTERNAL, for malformed bytes or a status that the protocol does not define. */
export function decodeResponse(message: Uint8Array): HealthCheckResponse {
  let status: number;
  try {
    status = readStatus(new BinaryReader(message));
  } catch (cause) {
    throw new Error("the response is not a valid HealthCheckResponse", { cause });
  }
  if (status in HealthCheckResponse_ServingStatus) return create(HealthCheckResponseSchema, { status });
  throw new Error(`the health service returned an unknown status: ${status}`);
}

/** Does not use `fromBinary`, which ignores the wire type of a known field and reads some malformed bytes as SERVING. */
function readStatus(reader: BinaryReader): number {
  let status = 0;
  while (reader.pos < reader.len) {
    const tag = readVarint(reader);
    const wireType: WireType = tag & 7;
    if (wireType === WireType.Varint) {
      const value = readVarint(reader);
      if (tag >>> 3 === HealthCheckResponseSchema.field.status.number) status = value;
    } else if (wireType === WireType.LengthDelimited) {
      const length = readVarint(reader);
      reader.pos += length;
    } else if (wireType === WireType.StartGroup) throw new Error("proto3 has no groups");
    else reader.skip(wireType);
  }
  if (reader.pos > reader.len) throw new Error("the last field is truncated");
  return status;
}

function readVarint(reader: BinaryReader): number {
  const start = reader.pos;
  const value = reader.uint32();
  if (reader.pos - start > VARINT_BYTES_MAX) throw new Error("a number is too long");
  return value;
}
