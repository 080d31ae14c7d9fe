import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { RefusedWrites } from "../consul/refused-writes-warning.js";
import { fromDuration, fromText, toUint32 } from "../../../common/wire/values.js";

/** `nowMs` is monotonic time, here and below. */
export function encodeRefusedWrites(
  writes: RefusedWrites | null,
  nowMs: number,
): { refusedConsulWrites?: Init<typeof pb.RefusedConsulWritesSchema> } {
  if (writes === null) return {};
  const { count, lastRequest, lastAtMs } = writes;
  return { refusedConsulWrites: { count: toUint32(count), lastRequest, ageMs: nowMs - lastAtMs } };
}

export function decodeRefusedWrites(
  wire: pb.RefusedConsulWrites | undefined,
  nowMs: number,
): RefusedWrites | null {
  if (wire === undefined) return null;
  return {
    count: wire.count,
    lastRequest: fromText(wire.lastRequest),
    lastAtMs: nowMs - fromDuration(wire.ageMs, "the age of a refused write"),
  };
}
