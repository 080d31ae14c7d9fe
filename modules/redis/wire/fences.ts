/** Fences travel with their age instead of a timestamp, so the hosts' clocks need not agree. `nowMs` is monotonic. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { FENCE_CAUSES, FENCE_OUTCOMES, MAX_LOGGED_FENCES } from "../../../common/model/redis/fence.js";
import type { FenceBatch } from "../../../common/model/redis/fence.js";
import { fromDuration, fromName, fromNodeRef } from "../../../common/wire/values.js";

export function encodeFences(
  { fences, challengeMs }: FenceBatch,
  nowMs: number,
): Init<typeof pb.FencesSchema> {
  return {
    challengeMs,
    fences: fences.map(({ sinceMs, ...fence }) => ({ ...fence, ageMs: nowMs - sinceMs })),
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeFences({ fences, challengeMs }: pb.Fences, nowMs: number): FenceBatch {
  return {
    challengeMs,
    fences: fences.slice(0, MAX_LOGGED_FENCES).map((fence) => ({
      id: fromName(fence.id, "a fence's ID"),
      node: fromNodeRef(fence.node),
      // A newer agent may send values that this version does not know.
      reason: FENCE_CAUSES.find((each) => each === fence.reason) ?? "external",
      outcome: FENCE_OUTCOMES.find((each) => each === fence.outcome) ?? "unknown",
      // A rounding error in a report must not end the stream, which also carries the leases.
      sinceMs: nowMs - fromDuration(Math.max(0, fence.ageMs), "a fence's age"),
      durationMs: fromDuration(Math.max(0, fence.durationMs), "a fence's duration"),
      ...(fence.isObserved ? { isObserved: true } : {}),
    })),
  };
}
