import type { Message } from "@bufbuild/protobuf";
import { systemClock } from "../../../common/async/clock.js";
import { withDeadline } from "../../../common/async/deadline.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { MemberClients } from "../../members/member-clients.js";
import { forwardTo } from "./forward-to-leader.js";
import type { UnaryControlHandler } from "./forward-to-leader.js";

export type ReloadFanOutOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "status">;
  readonly clients: Pick<MemberClients, "to">;
};

/** Short, because an operator is waiting and a silent coordinator may be dead. */
const FAN_OUT_TIMEOUT_MS = 1_000;

/** Each coordinator has its own local proxies and Envoy streams, so the leader fans a reload out to all of them. */
export function reloadEverywhere(
  local: BoundService,
  { id, log, clients }: ReloadFanOutOptions,
): BoundService {
  const reloadLocal = local.handlers["reloadBalancer"] as UnaryControlHandler;
  const reloadBalancer: UnaryControlHandler = async (request: Message, context: CallContext) => {
    const response = await reloadLocal(request, context);
    if (!log.leadership().isLeader) return response;
    const others = log.status().members.filter((member) => member.id !== id);
    // Failures are ignored: each coordinator retries its own Envoys every 30 seconds anyway.
    await withDeadline(systemClock, FAN_OUT_TIMEOUT_MS, (expired) => {
      const signal = AbortSignal.any([context.signal, expired]);
      return Promise.allSettled(
        others.map(async (member) =>
          forwardTo(
            clients.to(member.id),
            ControlService.method.reloadBalancer,
            request,
            { ...context, signal },
            id,
          ),
        ),
      );
    });
    return response;
  };
  return { ...local, handlers: { ...local.handlers, reloadBalancer } };
}
