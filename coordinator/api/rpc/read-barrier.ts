import type { Message } from "@bufbuild/protobuf";
import { ClusterduckError } from "../../../common/errors.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { mapValues } from "../../../common/map-values.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Replica } from "../../replica/replica.js";
import type { ControlHandlers } from "../context.js";
import type { UnaryControlHandler } from "./forward-to-leader.js";

/**
 * Makes each unary method whose request has an `isStale` field wait until all acknowledged writes are applied here,
 * unless that field allows a stale read. Streaming methods wait by themselves.
 */
export function withReadBarriers<Handlers extends Partial<ControlHandlers>>(
  replica: Pick<Replica, "readBarrier">,
  handlers: Handlers,
): Handlers {
  const wrapped = mapValues(handlers as BoundService["handlers"], (handler, name) => {
    const { methodKind, input } = ControlService.method[name as ControlMethod];
    if (methodKind !== "unary" || !("isStale" in input.field)) return handler;
    return async (request: Message & { readonly isStale?: boolean }, call: CallContext) => {
      if (request.isStale !== true) await replica.readBarrier();
      return (handler as UnaryControlHandler)(request, call);
    };
  });
  return wrapped as Handlers;
}

/**
 * Looks up the object that a write request refers to. On NOT_FOUND, retries once after a read barrier: a leader that
 * was just elected, or was replaced without knowing it, may not have applied all acknowledged writes.
 */
export async function lookUpWithBarrier<Found>(
  replica: Pick<Replica, "readBarrier">,
  lookUp: () => Found,
): Promise<Found> {
  try {
    return lookUp();
  } catch (thrown) {
    if (!(thrown instanceof ClusterduckError && thrown.code === "NOT_FOUND")) throw thrown;
  }
  await replica.readBarrier();
  return lookUp();
}
