/** Serializes Raft envelopes as the gRPC transport does. */
import { create, toBinary } from "@bufbuild/protobuf";
import { decodeRequest } from "../../../common/grpc/codec/decode-request.js";
import { decodeEnvelope, encodeEnvelope } from "../../../coordinator/log/transport/codec.js";
import type { ReceivedEnvelope } from "../../../coordinator/log/transport/codec.js";
import { RaftEnvelopeSchema } from "../../../proto/gen/clusterduck/v1/raft_pb.js";
import type { RaftEnvelope } from "../../../proto/gen/clusterduck/v1/raft_pb.js";

export function encodeEnvelopeBytes(envelope: Parameters<typeof encodeEnvelope>[0]): Uint8Array {
  return toBinary(RaftEnvelopeSchema, create(RaftEnvelopeSchema, encodeEnvelope(envelope)));
}

/** @throws ClusterduckError INVALID_ARGUMENT if the envelope is malformed. */
export function decodeEnvelopeBytes(bytes: Uint8Array): ReceivedEnvelope {
  return decodeEnvelope(decodeRequest(RaftEnvelopeSchema, bytes) as RaftEnvelope);
}
